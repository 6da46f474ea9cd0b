//! Authorization for a long-lived connection.
//!
//! A request on an open database only has to check whether any rights have changed since the previous request.

mod subject;

use std::sync::Arc;

use ferrolite_users::schema::{CHANGE_PASSWORD, DATABASE};
use ferrolite_users::{Credentials, Level, Principal, Rights};
use ferrolite_wire::{ErrorCode, Request, TrustAction, Value};
use tokio::sync::watch;

pub(crate) use self::subject::{LOGIN_BYTES, LOGIN_TIMEOUT, Subject};
use super::authenticate::Refused;
use super::{Caller, LoadedUsers, Users, verification};
use crate::certificates::{Admission, Chain};
use crate::sessions::failure::Failure;

/// The permission that a request requires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Need<'r> {
    /// None. The request discovers the cluster, logs in, or ends the client's own work.
    Nothing,
    /// Viewing the node's status.
    Status,
    /// Changing the cluster.
    Cluster,
    /// This access level on the named database.
    Named(&'r str, Level),
    /// Read access to the open database with this ID. Writes are checked when they run.
    Opened(u64),
    /// The permission that the running import required.
    Import,
}

impl<'r> Need<'r> {
    pub(crate) fn of(request: &'r Request) -> Self {
        match request {
            Request::Prepare { db, .. }
            | Request::ExecSql { db, .. }
            | Request::QuerySql { db, .. }
            | Request::Resolve { db, .. }
            | Request::End { db, .. }
            | Request::Run { db, .. } => Self::Opened(*db),
            Request::Exec { db, .. } | Request::Query { db, .. } => Self::Opened((*db).into()),
            Request::Open { name, .. }
            | Request::Dump { name }
            | Request::Export { name }
            | Request::Watch { name, .. }
            | Request::Changes { name, .. } => Self::Named(name, Level::Read),
            Request::EndChanges { name } | Request::FencingToken { name, .. } => {
                Self::Named(name, Level::Write)
            }
            Request::Import { name, .. }
            | Request::CreateDatabase { name, .. }
            | Request::DropDatabase { name } => Self::Named(name, Level::Admin),
            Request::ImportPages { .. }
            | Request::PrepareImport { .. }
            | Request::ConvertImport { .. }
            | Request::ImportCommit => Self::Import,
            // dqlite clients send the first three before anything else, and nodes use the fourth to discover each
            // other.
            Request::Leader
            | Request::Client { .. }
            | Request::Cluster { .. }
            | Request::Status
            | Request::Login { .. }
            | Request::History { .. }
            | Request::ExportPosition
            | Request::Chain { .. }
            | Request::Interrupt { .. }
            | Request::Finalize { .. } => Self::Nothing,
            Request::Trust {
                action:
                    TrustAction::ClientPrefix | TrustAction::Authority | TrustAction::Configuration,
            }
            | Request::Describe { .. }
            | Request::Statements
            | Request::Summaries { .. }
            | Request::Databases
            | Request::StaleDatabases => Self::Status,
            _ => Self::Cluster,
        }
    }
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Access {
    subject: Subject,
    caller: Caller,
    /// Changes when the node applies a change to the users.
    applied: watch::Receiver<u64>,
    /// Changes shortly afterwards, when the node has loaded them.
    loaded: watch::Receiver<LoadedUsers>,
    /// When the client's token expires, as Unix time in seconds.
    expiry: Option<u64>,
}

impl Access {
    /// The access of a connection that has not logged in.
    pub(crate) fn new(users: Arc<Users>, caller: Caller) -> Self {
        Self {
            applied: users.handle.store.users_changed.subscribe(),
            loaded: users.known.subscribe(),
            subject: Subject::of_connection(users, &caller),
            caller,
            expiry: None,
        }
    }

    pub(crate) fn subject(&self) -> &Subject {
        &self.subject
    }

    /// What the request needs from this client. A node that adds itself needs nothing more.
    pub(crate) fn need<'r>(&self, request: &'r Request) -> Need<'r> {
        match request {
            Request::Add { address, .. } if self.chain_of_joiner(address).is_some() => {
                Need::Nothing
            }
            _ => Need::of(request),
        }
    }

    /// Whether the client has anything that may admit it as a node.
    pub(crate) fn has_admission(&self) -> bool {
        self.caller
            .standing
            .admission
            .is_some_and(|it| it != Admission::Removed)
    }

    /// The client's certificates, if it may add itself as the node at `address`.
    pub(crate) fn chain_of_joiner(&self, address: &str) -> Option<Arc<Chain>> {
        self.caller
            .chain
            .clone()
            .filter(|_| self.subject.users.may_join(&self.caller, address))
    }

    /// Gives a client that has just joined the rights of a member.
    pub(crate) fn become_node(&mut self) {
        (self.caller.standing.is_node, self.caller.standing.admission) = (true, None);
        self.subject.person = self.caller.person();
    }

    /// Whether the connection comes from a node.
    pub(crate) fn is_member(&self) -> bool {
        self.caller.standing.is_node
    }

    /// Authenticates the client. After a failure it is anonymous.
    pub(crate) async fn log_in(&mut self, credentials: &Credentials) -> Result<(), Failure> {
        self.subject.person = Principal::Stranger;
        let identified = self.subject.users.identify(&self.caller, credentials).await;
        self.subject.person = identified.map_err(|refused| {
            let code = match refused {
                Refused::Wrong | Refused::Unscoped | Refused::Unsupported => ErrorCode::AUTH,
                Refused::Throttled | Refused::Unavailable => ErrorCode::BUSY,
            };
            Failure::new(code, refused.to_string())
        })?;
        self.expiry = self.subject.expiry();
        Ok(())
    }

    /// The client's rights on a database.
    pub(crate) async fn rights(&self, database: &str) -> Rights {
        self.subject.rights(database).await
    }

    /// The user name that the change feed reports.
    pub(crate) async fn name(&self) -> Option<Arc<str>> {
        self.subject.name().await
    }

    /// Whether [`may_have_changed`](Self::may_have_changed) would return false.
    pub(crate) fn is_current(&self) -> bool {
        !(self.applied.has_changed().unwrap_or(false)
            || self.loaded.has_changed().unwrap_or(false)
            || self.expiry.is_some_and(|expiry| expiry <= super::now()))
    }

    /// Whether the client's rights may have changed since the last call.
    pub(crate) fn may_have_changed(&mut self) -> bool {
        let has_changed = !self.is_current();
        if has_changed {
            self.applied.mark_unchanged();
            self.loaded.mark_unchanged();
            self.expiry = self.subject.expiry();
        }
        has_changed
    }

    /// Whether the request changes the client's own password, or opens the database for that. Requires a login by
    /// password, not by token.
    pub(crate) fn is_own_password(&self, request: &Request) -> bool {
        let Principal::User {
            name: own,
            password: shown,
        } = &self.subject.person
        else {
            return false;
        };
        let known = self.subject.users.known.borrow();
        let directory = known.directory.as_ref();
        if directory.and_then(|known| known.password(own)) != Some(shown) {
            return false;
        }
        match request {
            Request::Open { name, .. } => name == DATABASE,
            Request::ExecSql { sql, params, .. } if sql == CHANGE_PASSWORD => {
                matches!(&params[..], [Value::Text(hash), Value::Text(name)] if name == own && verification::is_hash(hash))
            }
            _ => false,
        }
    }

    /// Reloads the users, so that a change by this client is in effect before it is acknowledged.
    pub(crate) async fn renew(&self) {
        if let Err(failure) = self.subject.users.renew().await {
            log::debug!(reason = failure.message; "cannot reload the cluster's users; retrying later");
        }
    }

    /// Describes the authenticated client, if there is one.
    fn who(&self) -> Option<String> {
        Some(match &self.subject.person {
            Principal::Stranger => return None,
            Principal::User { name, .. } => format!("the user {name:?}"),
            Principal::Holder {
                name: Some(name), ..
            } => format!("the client with the certificate {name:?}"),
            Principal::Holder { .. } => "a client with an unnamed certificate".to_owned(),
            Principal::Token(_) | Principal::Bearer(_) => "a client with a token".to_owned(),
            Principal::Local => "a local process".to_owned(),
        })
    }

    /// Describes the client and its address, for operators.
    pub(crate) fn description(&self) -> String {
        let who = self.who().unwrap_or_else(|| "a client".to_owned());
        match self.caller.address {
            Some(address) => format!("{who} at {address}"),
            None => who,
        }
    }

    /// The error for a client that is not authorized to do `what`.
    pub(crate) fn refusal(&self, what: &str) -> Failure {
        let reason = match self
            .caller
            .standing
            .admission
            .filter(|_| self.subject.person == self.caller.person())
        {
            Some(Admission::Removed) => {
                "this node was removed from the cluster; to add it again, empty its data directory, and renew its certificate file if it has one"
            }
            Some(Admission::Invitation) => "an invitation only admits a node",
            Some(Admission::Secret | Admission::SecretOfClient) => {
                "the cluster has users, so its secret only admits nodes; use a client string from `ferrolite user token`"
            }
            _ => "",
        };
        if !reason.is_empty() {
            return Failure::new(
                ErrorCode::AUTH,
                format!("not authorized to {what}: {reason}"),
            );
        }
        let Some(who) = self.who() else {
            let users = &self.subject.users;
            if let Some(reason) = users.login_error() {
                let message = format!("not authorized to {what}: {reason}");
                return Failure::new(ErrorCode::AUTH, message);
            }
            let way = match users.may_have_users() {
                true => "log in as a user with permission to",
                false => "present a certificate, or the cluster secret, to",
            };
            return Failure::new(ErrorCode::AUTH, format!("not authorized: {way} {what}"));
        };
        Failure::new(
            ErrorCode::AUTH,
            format!("not authorized: {who} may not {what}"),
        )
    }
}
