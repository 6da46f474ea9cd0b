//! Authentication: determines who a caller is, from its connection and its credentials.

use ferrolite_users::{Credentials, Principal};

use super::{Caller, LoadedUsers, Users, verification};

/// Why authentication failed. The client gets no further detail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refused {
    /// The name, the password or the token is wrong.
    #[error("wrong user name, password or token")]
    Wrong,
    /// The token has a valid signature, but applies to no database.
    #[error(
        "the token names no database; give it the claim id or p, or add a user with the name of its key and the permissions for such tokens"
    )]
    Unscoped,
    /// Logins are throttled after too many failures.
    #[error("too many failed logins from this address; try again in a minute")]
    Throttled,
    /// The node has not loaded the users yet, or cannot check the password.
    #[error(
        "this node cannot read the cluster's users at the moment; use another node, or retry later"
    )]
    Unavailable,
    /// The node was built without the `users` feature.
    #[error(
        "this cluster has users, but this node cannot verify passwords or tokens: it was built without the `users` \
         feature of ferrolite-node"
    )]
    Unsupported,
}

impl Users {
    /// Whether the cluster has users, or they are not loaded yet.
    pub(crate) fn may_have_users(&self) -> bool {
        self.known.borrow().has_users() != Some(false)
    }

    /// The reason why no client can log in, if the cluster has users and this build cannot verify credentials.
    pub(crate) fn login_error(&self) -> Option<String> {
        (!verification::IS_SUPPORTED && self.may_have_users())
            .then(|| Refused::Unsupported.to_string())
    }

    /// Authenticates a caller. The check is delayed after earlier failures.
    pub(crate) async fn identify(
        &self,
        caller: &Caller,
        credentials: &Credentials,
    ) -> Result<Principal, Refused> {
        self.confirm_copy(credentials).await;
        if *credentials == Credentials::Nobody {
            return Ok(caller.person());
        }
        match self.with_known(LoadedUsers::has_users).await {
            None => Err(Refused::Unavailable),
            // A cluster without users ignores credentials.
            Some(false) => Ok(caller.person()),
            Some(true) => self.verify(caller, credentials).await,
        }
    }
}
