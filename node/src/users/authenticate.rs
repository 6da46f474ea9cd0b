//! Authentication: determines who a caller is, from its connection and its credentials.

use ferrolite_users::{Credentials, Principal};

use super::{Caller, Users, verification};

/// Why authentication failed. The client gets no further detail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refused {
    /// The name, the password or the token is wrong.
    #[error("wrong user name, password or token")]
    Wrong,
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
        let known = self.known.borrow();
        known.directory.as_ref().is_none_or(|it| !it.is_empty())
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
        let known = self.known().await;
        let Some(directory) = &known.directory else {
            return Err(Refused::Unavailable);
        };
        if directory.is_empty() {
            // A cluster without users ignores credentials.
            return Ok(caller.person());
        }
        self.verify(caller, credentials, &known, directory).await
    }
}
