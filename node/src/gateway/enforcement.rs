//! Enforces changes of rights, and the login deadline, on a connection that is already open.
//!
//! When the client's level on a database falls, its running request is cancelled, and its transactions and import are rolled back.
//! An idle client learns of that with its next request, and the connection then closes. A connection that has nothing in progress
//! continues with the new rights.

use std::convert::Infallible;
use std::future::pending;
use std::pin::pin;
use std::sync::Arc;

use ferrolite_users::{Level, schema};
use ferrolite_wire::{ErrorCode, Request};
use tokio::time::Instant;

use super::Connection;
use super::answer::Next;
use super::heartbeats::Heartbeats;
use super::inbox::{Inbox, Received};
use super::watch::{Dependency, Watch};
use crate::sessions::failure::Failure;
use crate::users::{LOGIN_TIMEOUT, Need};

impl Connection {
    /// The next message, or none if the connection ends. Rights are enforced while the client is silent.
    pub(super) async fn next_authorized(
        &mut self,
        inbox: &mut Inbox,
        watch: &mut Watch,
    ) -> Option<Received> {
        loop {
            if self.has_missed_login() {
                return Some(Err(self.revoked.take().unwrap_or_else(missed_login)));
            }
            inbox.admit(self.login_deadline.is_none());
            {
                let deferred = self.out.deferred_until().map(|_| inbox.heartbeats());
                let next = pin!(self.next_message(inbox));
                tokio::select! {
                    biased;
                    message = next => return message,
                    // The next request has not arrived whole, so the responses do not wait for it.
                    never = send_now(deferred) => match never {},
                    () = watch.fires() => {}
                }
            }
            Box::pin(self.reassess(watch)).await;
        }
    }

    fn has_missed_login(&self) -> bool {
        self.login_deadline
            .is_some_and(|deadline| deadline <= Instant::now())
            && !self.access.subject().is_admitted()
    }

    /// Applies the client's current rights to its open databases and import.
    pub(super) async fn reassess(&mut self, watch: &mut Watch) {
        if let Err(failure) = self.restrict().await {
            self.abandon();
            self.revoked = Some(failure);
        }
        *watch = self.watch(None);
    }

    /// Updates the level of each open database. Fails if a transaction or import must end.
    pub(super) async fn restrict(&mut self) -> Result<(), Failure> {
        if let Some(name) = self.import_in_progress()
            && self.access.rights(name).await.database < Level::Admin
        {
            return Err(Self::revocation(name, Level::Admin));
        }
        let mut lost = None;
        for database in &mut self.databases {
            let level = self.access.rights(&database.name).await.database;
            if level < database.level && database.in_transaction() {
                lost = Some((database.name.clone(), database.level));
            }
            database.set_access(level);
            database.set_user(self.access.name().await);
            database.set_read_rights(Some(Arc::new(self.access.subject().clone())));
        }
        lost.map_or(Ok(()), |(name, level)| Err(Self::revocation(&name, level)))
    }

    fn import_in_progress(&self) -> Option<&str> {
        let is_in_progress = self.import.is_some() || self.preparing.is_some();
        self.importing.as_deref().filter(|_| is_in_progress)
    }

    /// Watches what the connection depends on now, and what a `request` depends on while it runs. Starts or stops the login deadline.
    pub(super) fn watch(&mut self, request: Option<Dependency>) -> Watch {
        let open = self.databases.iter();
        let open = open.filter(|database| database.level >= Level::Read);
        let open = open.map(|database| (database.name.clone(), database.level));
        let import = self.import_in_progress();
        let import = import.map(|name| (name.to_owned(), Level::Admin));
        let dependencies: Vec<_> = open.chain(import).chain(request).collect();
        let subject = self.access.subject();
        // Anonymous clients can have rights on a database, and need no login then.
        if !dependencies.is_empty() || subject.is_admitted() {
            self.login_deadline = None;
        } else {
            self.login_deadline
                .get_or_insert_with(|| Instant::now() + LOGIN_TIMEOUT);
        }
        Watch::new(subject.clone(), dependencies, self.login_deadline)
    }

    /// What an allowed request depends on while it runs, apart from the open databases.
    pub(super) async fn dependency_of(
        &self,
        request: &Request,
    ) -> Result<Option<Dependency>, Failure> {
        Ok(match self.access.need(request) {
            _ if matches!(request, Request::Open { .. }) => None,
            Need::Named(name, level) => {
                let name = Box::pin(self.resolve_name(request, name)).await?;
                // The connection keeps the name without a charge, so it must be short.
                crate::catalog::check_name(name)?;
                Some((name.to_owned(), level))
            }
            Need::Cluster => Some((schema::DATABASE.to_owned(), Level::Admin)),
            Need::Nothing | Need::Status | Need::Opened(_) | Need::Import => None,
        })
    }

    /// Executes an authorized request, unless access is revoked first.
    pub(super) async fn execute_until_revoked(
        &mut self,
        next: Next,
        database: Option<u64>,
        watch: &mut Watch,
    ) -> Result<(), Failure> {
        let commits = matches!(&next, Next::Start(request) if commits(request));
        let (name, level) = {
            let execute = pin!(self.execute(next));
            tokio::select! {
                // In this order a busy request cannot use up the task's budget before the watch is polled.
                biased;
                lost = watch.revoked() => lost,
                done = execute => return done,
            }
        };
        let database = database.and_then(|db| self.database(db).ok());
        // An error would claim that nothing was written. A lost connection means that the outcome is unknown.
        let may_commit = commits || database.is_some_and(|database| database.may_commit());
        self.closes_silently = may_commit || !self.out.is_between_messages();
        self.abandon();
        Err(Self::revocation(&name, level))
    }

    /// Stops the running statement, and rolls back everything that is open.
    pub(super) fn abandon(&mut self) {
        self.interrupts.client_gone();
        self.databases.clear();
        self.import = None;
        self.preparing = None;
    }

    /// The error for a client that has lost this level on a database.
    pub(super) fn revocation(name: &str, level: Level) -> Failure {
        let message =
            format!("not authorized: {level} access to the database {name:?} was revoked");
        Failure::new(ErrorCode::AUTH, message).closing()
    }
}

async fn send_now(deferred: Option<Arc<Heartbeats>>) -> Infallible {
    match deferred {
        Some(heartbeats) => heartbeats.send_deferred(Some(Instant::now())).await,
        None => pending().await,
    }
}

/// Whether a request other than a statement changes the cluster.
fn commits(request: &Request) -> bool {
    Need::of(request) == Need::Cluster
        || matches!(
            request,
            Request::ImportCommit
                | Request::CreateDatabase { .. }
                | Request::DropDatabase { .. }
                | Request::EndChanges { .. }
        )
}

fn missed_login() -> Failure {
    let seconds = LOGIN_TIMEOUT.as_secs();
    let message = format!("not authorized: no login within {seconds} seconds");
    Failure::new(ErrorCode::AUTH, message).closing()
}
