//! What a connection may do, for as long as it lasts.
//!
//! A request about a database that is open needs no more than a look whether anything has changed since the last one.

mod subject;

use std::sync::Arc;

use ferrolite_users::schema::{CHANGE_PASSWORD, DATABASE};
use ferrolite_users::{Credentials, Level, Principal, Rights, password};
use ferrolite_wire::{ErrorCode, Request, Value};
use tokio::sync::watch;

pub(crate) use self::subject::{LOGIN_BYTES, LOGIN_TIMEOUT, Subject};
use super::authenticate::Refused;
use super::{Caller, LoadedUsers, Users};
use crate::sessions::failure::Failure;

/// What somebody has to be allowed who sends a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Need<'r> {
    /// Nothing: it tells where the cluster is, or who the client is, or ends what that one has begun.
    Nothing,
    /// To see how the node is.
    Status,
    /// To change the cluster.
    Cluster,
    /// Something with the database of this name.
    Named(&'r str, Level),
    /// To read the open database of this number. Who may do no more is refused what writes when it is run.
    Opened(u64),
    /// What the import needed that is under way.
    Import,
}

impl<'r> Need<'r> {
    pub(crate) fn of(request: &'r Request) -> Self {
        match request {
            Request::Prepare { db, .. }
            | Request::ExecSql { db, .. }
            | Request::QuerySql { db, .. } => Self::Opened(*db),
            Request::Exec { db, .. } | Request::Query { db, .. } => Self::Opened((*db).into()),
            Request::Open { name, .. }
            | Request::Dump { name }
            | Request::Export { name }
            | Request::Changes { name, .. } => Self::Named(name, Level::Read),
            Request::EndChanges { name } => Self::Named(name, Level::Write),
            Request::Import { name, .. } | Request::DropDatabase { name } => {
                Self::Named(name, Level::Admin)
            }
            Request::ImportPages { .. } | Request::PrepareImport { .. } | Request::ImportCommit => {
                Self::Import
            }
            // Clients of dqlite ask the first three before anything else, and nodes that look for each other the fourth.
            Request::Leader
            | Request::Client { .. }
            | Request::Cluster { .. }
            | Request::Status
            | Request::Login { .. }
            | Request::History { .. }
            | Request::ExportPosition
            | Request::Interrupt { .. }
            | Request::Finalize { .. } => Self::Nothing,
            Request::Describe { .. } | Request::Databases | Request::StaleDatabases => Self::Status,
            _ => Self::Cluster,
        }
    }
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Access {
    subject: Subject,
    caller: Caller,
    /// Changes when the node has applied a change of the users.
    applied: watch::Receiver<u64>,
    /// Changes when it has loaded them, a moment later.
    loaded: watch::Receiver<Arc<LoadedUsers>>,
    /// When the client's token expires, in seconds since 1970.
    expiry: Option<u64>,
}

impl Access {
    /// That of a connection which has not said who makes it.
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

    /// Takes the client for who it claims to be, if it is. Otherwise it is a stranger.
    pub(crate) async fn log_in(&mut self, credentials: &Credentials) -> Result<(), Failure> {
        self.subject.person = Principal::Stranger;
        let identified = self.subject.users.identify(&self.caller, credentials).await;
        self.subject.person = identified.map_err(|refused| {
            let code = match refused {
                Refused::Wrong => ErrorCode::AUTH,
                Refused::Throttled | Refused::Unavailable => ErrorCode::BUSY,
            };
            Failure::new(code, refused.to_string())
        })?;
        self.expiry = self.subject.expiry();
        Ok(())
    }

    /// What the client may do with a database.
    pub(crate) async fn rights(&self, database: &str) -> Rights {
        self.subject.rights(database).await
    }

    /// By which name others may be told of the client.
    pub(crate) async fn name(&self) -> Option<Arc<str>> {
        self.subject.name().await
    }

    /// Whether that may be something else than it was when this was last asked.
    pub(crate) fn may_have_changed(&mut self) -> bool {
        let has_changed = self.applied.has_changed().unwrap_or(false)
            || self.loaded.has_changed().unwrap_or(false)
            || self.expiry.is_some_and(|expiry| expiry <= super::now());
        if has_changed {
            self.applied.mark_unchanged();
            self.loaded.mark_unchanged();
            self.expiry = self.subject.expiry();
        }
        has_changed
    }

    /// Whether the client changes its own password, or opens the database in which that is done. Who has a token of a user may not.
    pub(crate) fn is_own_password(&self, request: &Request) -> bool {
        let Principal::User {
            name: own,
            password: shown,
        } = &self.subject.person
        else {
            return false;
        };
        let known = Arc::clone(&self.subject.users.known.borrow());
        let directory = known.directory.as_ref();
        if directory.and_then(|known| known.password(own)) != Some(shown) {
            return false;
        }
        match request {
            Request::Open { name, .. } => name == DATABASE,
            Request::ExecSql { sql, params, .. } if sql == CHANGE_PASSWORD => {
                matches!(&params[..], [Value::Text(hash), Value::Text(name)] if name == own && password::is_hash(hash))
            }
            _ => false,
        }
    }

    /// Has the users read again, which the client may have changed: it is told that it has when that holds.
    pub(crate) async fn renew(&self) {
        if let Err(failure) = self.subject.users.renew().await {
            log::debug!(reason = failure.message; "the cluster's users are read again later");
        }
    }

    /// Who it is, if that is known.
    fn who(&self) -> Option<String> {
        Some(match &self.subject.person {
            Principal::Stranger => return None,
            Principal::User { name, .. } => format!("the user {name:?}"),
            Principal::Holder {
                name: Some(name), ..
            } => format!("the holder of the certificate {name:?}"),
            Principal::Holder { .. } => "the holder of a certificate without a name".to_owned(),
            Principal::Token(_) | Principal::Bearer(_) => "the holder of a token".to_owned(),
            Principal::Local => "a program on this machine".to_owned(),
        })
    }

    /// The same, and from where it has connected, for those who look after the node.
    pub(crate) fn description(&self) -> String {
        let who = self.who().unwrap_or_else(|| "a client".to_owned());
        match self.caller.address {
            Some(address) => format!("{who} at {address}"),
            None => who,
        }
    }

    /// What the client is told that may not do something.
    pub(crate) fn refusal(&self, what: &str) -> Failure {
        let Some(who) = self.who() else {
            let has_users = {
                let known = self.subject.users.known.borrow();
                known
                    .directory
                    .as_ref()
                    .is_none_or(|known| !known.is_empty())
            };
            let way = match has_users {
                true => "log in as a user who may",
                false => "show a certificate to",
            };
            return Failure::new(ErrorCode::AUTH, format!("not authorized: {way} {what}"));
        };
        Failure::new(
            ErrorCode::AUTH,
            format!("not authorized: {who} may not {what}"),
        )
    }
}
