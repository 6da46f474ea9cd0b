//! A client's handle on a database. It outlives its sessions and changes of the node's role.
//!
//! A statement needs a thread only while the engine executes it. Otherwise the session waits here, without a thread,
//! for three things: the write lock, the quorum commit of everything that its response depends on, and the confirmation
//! that this node is still the leader.
//!
//! # Responses inside an explicit transaction
//!
//! The engine runs ahead of the quorum, so a transaction may build on others that are not committed yet and may be
//! undone. Their writes are never shown to a client. Rows and errors therefore wait until a quorum has everything that
//! they can depend on, inside a transaction as well as outside.
//!
//! The acknowledgement of a BEGIN, INSERT, UPDATE or DELETE (the last rowid and the row count) is returned at once. It
//! describes the client's own transaction, which is provisional until it ends, and both COMMIT and ROLLBACK wait for
//! everything that the transaction depended on. If that is lost, they fail, which invalidates the earlier
//! acknowledgements. A transaction with many statements thus needs one round trip to the quorum, for its COMMIT, during
//! which the next transaction already runs.

mod aborted;
mod attachments;
mod compilation;
mod concurrent;
mod deleting;
pub(crate) mod deletion;
mod eviction;
mod execution;
mod handover;
pub(crate) mod internal_queries;
mod linearizable;
mod many;
mod metrics;
mod open;
mod placeholder;
mod retry;
mod reuse;
mod run;
mod script;
mod stale;
mod substitution;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use ferrolite_memory::Charge;
use ferrolite_sql::{ClientState, Functions};
use ferrolite_sql_text::transaction::{Concurrency, Savepoints};
use ferrolite_users::Level;
use ferrolite_wire::{ErrorCode, outcome};

pub(crate) use self::open::{Create, OpenOptions, require_database, wait_until_serving};
pub(super) use self::placeholder::UNUSED_LOG_BYTES;
pub(super) use self::retry::{Attempt, Source};
pub(crate) use self::run::Started;
use super::client_session::ClientSession;
use super::failure::Failure;
use super::interrupts::Interrupts;
use super::snapshots::HeldSnapshot;
use super::staleness::{Setting, Staleness};
use super::statements::Statements;
use super::text::{Text, begins_with};
use crate::databases::live::{DeletionWatch, LiveDatabase};
use crate::metrics::Client;
use crate::replica::drain::Pass;
use crate::replica::handle::Handle;
use crate::replica::tracked::TrackedRequest;
use crate::scheduling::erased::{Outcome, downcast};
use crate::scheduling::permits::Purpose;

/// The range of `PRAGMA busy_timeout` when it waits at all.
const MIN_BUSY_TIMEOUT: Duration = Duration::from_millis(1);
const MAX_BUSY_TIMEOUT: Duration = Duration::from_millis(i32::MAX as u64);

/// See the [module](self).
pub(crate) struct ClientDatabase {
    pub(crate) state: SessionState,
    /// The number of sessions that it has started.
    sessions: u64,
    pub(crate) name: String,
    pub(crate) handle: Handle,
    pub(super) busy_timeout: Duration,
    /// Overrides `busy_timeout` for the write lock until the session is reused.
    client_busy_timeout: Option<Duration>,
    pub(super) interrupts: Arc<Interrupts>,
    /// The client's entry in the list of open transactions.
    pub(crate) client: Arc<Client>,
    /// Whether reads may be [`stale`].
    pub(super) staleness: Option<Staleness>,
    /// The forms of BEGIN that start a [concurrent] transaction.
    pub(crate) concurrency: Concurrency,
    /// The client has asked for [counted text](ferrolite_wire::COUNTED_TEXT_FLAGS) in rows.
    accepts_counted_text: bool,
    /// The client's access level.
    pub(crate) level: Level,
    /// The user name that the change feed reports for the client's writes.
    user: Option<Arc<str>>,
    /// The functions of the node and of the client, if that has defined any.
    functions: Option<Arc<Functions>>,
    /// The savepoints of a transaction that has [lost its session](aborted), until the client ends it.
    aborted: Option<Savepoints>,
    /// The current transaction [deletes](deletion) the database.
    deletes: bool,
    /// The running statement may commit a write.
    may_commit: bool,
    /// The session is on a [`placeholder`].
    is_placeholder: bool,
    /// The client may have meant another database, so this one is created only if it is the first.
    pub(crate) may_have_lost_name: bool,
    /// No statement has ruled out the [`reuse`] of the session.
    is_stateless: bool,
    /// The status page has generated the statement, so the statistics omit it if it only reads.
    is_browsing: bool,
    /// Delays a planned [`handover`] while a statement, a request or a transaction is in progress.
    pass: Option<Pass>,
    keeps_pass: bool,
    /// Set while a request runs whose [outcome] can be resolved.
    pub(crate) tracked: Option<Arc<TrackedRequest>>,
    attachments: attachments::Attachments,
    /// Covers the handle and its session.
    charge: Charge,
}

/// The state of a client's engine session.
pub(crate) enum SessionState {
    Open(Box<ClientSession>),
    /// The session is on a worker thread, or was lost in a panic.
    Away,
    /// There is no session at the moment.
    Parked(Box<Parked>),
}

/// The state that carries over to the client's next session.
pub(crate) struct Parked {
    pub(super) statements: Statements,
    pub(super) state: ClientState,
    /// Present after an [`eviction`].
    deletion: Option<DeletionWatch>,
}

impl ClientDatabase {
    /// Sets the client's access level for later statements.
    pub(crate) fn set_access(&mut self, level: Level) {
        self.level = level;
        if let SessionState::Open(session) = &mut self.state {
            session.refuses_writes = level < Level::Write || self.is_placeholder;
        }
    }

    /// Lets the rows of dqlite's protocol have text that contains a NUL.
    pub(crate) fn accept_counted_text(&mut self) {
        self.accepts_counted_text = true;
        if let SessionState::Open(session) = &mut self.state {
            session.accepts_counted_text = true;
        }
    }

    /// Sets the user name that the change feed reports for later writes.
    pub(crate) fn set_user(&mut self, user: Option<Arc<str>>) {
        if let SessionState::Open(session) = &mut self.state {
            session.user.clone_from(&user);
        }
        self.user = user;
    }

    /// Runs the following statements as one request with this ticket, which ends with [`end_tracking`](Self::end_tracking).
    pub(crate) fn track(&mut self, ticket: outcome::Ticket) -> Result<(), Failure> {
        let stale = || Failure::new(ErrorCode::IOERR_NOT_LEADER, outcome::STALE_TICKET);
        self.tracked = Some(self.handle.track(ticket).ok_or_else(stale)?);
        Ok(())
    }

    pub(crate) fn end_tracking(&mut self) -> Option<Arc<TrackedRequest>> {
        if let SessionState::Open(session) = &mut self.state {
            session.tracked = None;
        }
        self.tracked.take()
    }

    /// Sets the functions of later statements, unless they are the current ones.
    pub(crate) fn set_functions(&mut self, functions: Option<Arc<Functions>>) {
        let is_current = |new: &_| self.functions.iter().any(|old| Arc::ptr_eq(old, new));
        let Some(functions) = functions.filter(|new| !is_current(new)) else {
            return;
        };
        if let SessionState::Open(session) = &mut self.state {
            session.set_functions(Arc::clone(&functions));
        }
        self.functions = Some(functions);
    }

    /// Whether a statement that was abandoned while it ran may have committed a write.
    pub(crate) fn may_commit(&self) -> bool {
        self.may_commit
    }

    /// The user name that the change feed reports.
    pub(crate) fn user(&self) -> Option<&Arc<str>> {
        self.user.as_ref()
    }

    pub(crate) fn session(&mut self) -> Result<&mut ClientSession, Failure> {
        match &mut self.state {
            SessionState::Open(session) => Ok(session),
            SessionState::Away | SessionState::Parked(_) => Err(Failure::engine_failed()),
        }
    }

    /// Excludes a wait for the client from the time of the current statement.
    fn exclude_client_wait(&mut self, wait: Duration) {
        if let SessionState::Open(session) = &mut self.state {
            session.meter.exclude(wait);
        }
    }

    /// The client's prepared statements.
    pub(crate) fn statements(&mut self) -> Result<&mut Statements, Failure> {
        match &mut self.state {
            SessionState::Open(session) => Ok(&mut session.statements),
            SessionState::Parked(parked) => Ok(&mut parked.statements),
            SessionState::Away => Err(Failure::engine_failed()),
        }
    }

    /// The database, if the client holds its write lock.
    pub(crate) fn keeps_write_lock_of(&self) -> Option<Arc<LiveDatabase>> {
        match &self.state {
            SessionState::Open(session) if session.has_write_lock() => {
                Some(Arc::clone(&session.database))
            }
            _ => None,
        }
    }

    /// Whether other clients wait for a write lock that this one holds.
    pub(crate) fn has_waiting_writers(&self) -> bool {
        matches!(&self.state, SessionState::Open(session)
            if session.has_write_lock() && session.database.sql.write_queue().waiting() > 0)
    }

    /// The client's `PRAGMA busy_timeout` if it has set one, otherwise the default.
    pub(crate) fn effective_busy_timeout(&self) -> Duration {
        let wish = match &self.state {
            SessionState::Open(session) => session.busy_timeout(),
            SessionState::Parked(parked) => parked.state.settings.busy_timeout(),
            SessionState::Away => None,
        };
        wish.or(self.client_busy_timeout)
            .unwrap_or(self.busy_timeout)
    }

    /// Sets the client's default timeout for the write lock.
    pub(crate) fn set_busy_timeout(&mut self, timeout: Duration) {
        self.client_busy_timeout = Some(timeout.clamp(MIN_BUSY_TIMEOUT, MAX_BUSY_TIMEOUT));
    }

    /// Whether the client has begun a transaction and not ended it, even if it was aborted since.
    pub(crate) fn in_transaction(&self) -> bool {
        self.aborted.is_some() || self.session_has_transaction()
    }

    /// Whether the client has a transaction whose end stores nothing and needs no proof of leadership.
    pub(crate) fn has_only_read(&self) -> bool {
        matches!(&self.state, SessionState::Open(session) if session.has_only_read())
    }

    fn session_has_transaction(&self) -> bool {
        matches!(&self.state, SessionState::Open(session) if session.in_transaction())
    }

    /// The SQL that begins with a statement.
    fn sql_of<'a>(&'a self, text: &'a Text) -> &'a str {
        match (text, &self.state) {
            (Text::Sql { sql, at }, _) => sql.get(*at..).unwrap_or_default(),
            (Text::Prepared(id), SessionState::Open(it)) => {
                it.statements.sql(*id).map_or("", |it| it)
            }
            (Text::Prepared(id), SessionState::Parked(it)) => {
                it.statements.sql(*id).map_or("", |it| it)
            }
            (Text::Prepared(_), SessionState::Away) => "",
        }
    }

    /// Whether a statement begins with one of these keywords.
    pub(super) fn begins_with(&self, text: &Text, keywords: &[&str]) -> bool {
        begins_with(self.sql_of(text), keywords)
    }

    pub(crate) fn set_staleness(&mut self, staleness: Option<Staleness>) {
        self.staleness = staleness;
        if let SessionState::Open(session) = &mut self.state {
            session.linearizable = staleness.is_none();
        }
    }

    /// Closes the session, keeping the client's prepared statements, settings and change counters. An open transaction is
    /// [aborted].
    pub(crate) fn park(&mut self) {
        if let SessionState::Open(session) = &self.state
            && let Some(sql) = session.sql().filter(|it| it.in_transaction())
        {
            self.aborted = Some(sql.savepoints());
        }
        self.is_placeholder = false;
        self.attachments.park();
        self.state = match std::mem::replace(&mut self.state, SessionState::Away) {
            SessionState::Open(mut session) => {
                session.statements.release();
                SessionState::Parked(Box::new(Parked {
                    state: session.client_state(),
                    statements: session.statements,
                    deletion: None,
                }))
            }
            other => other,
        };
    }

    /// Evicts the compiled statements that exceed the node's limit. Returns whether any is left.
    pub(crate) fn evict_excess(&mut self) -> bool {
        self.session().is_ok_and(ClientSession::evict_excess)
    }

    /// The snapshot of the open transaction, if that is read-only or may have read attached databases.
    pub(crate) fn held(&self) -> Option<HeldSnapshot> {
        match &self.state {
            SessionState::Open(session) if session.may_hold_snapshot() => Some(session.held()),
            _ => None,
        }
    }

    /// Aborts an idle transaction whose snapshot was revoked.
    pub(crate) fn end_if_revoked(&mut self) {
        self.session().map(ClientSession::end_if_revoked).ok();
    }

    /// Frees the page caches that no active client needs.
    pub(crate) fn rest(&mut self) {
        if let SessionState::Open(session) = &mut self.state {
            session.rest();
        }
    }

    /// Whether the session is on a follower and has no transaction or other state that binds it to its engine.
    pub(crate) fn is_idle_follower(&self) -> bool {
        matches!(&self.state, SessionState::Open(session) if session.attached.is_some() && !session.in_transaction())
            && !self.attachments.has_private
    }

    /// Runs `work` on a thread that may block.
    pub(crate) async fn run<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut ClientSession) -> T + Send + 'static,
    ) -> Result<T, Failure> {
        self.run_erased(Box::new(|session| Box::new(work(session))))
            .await
            .map(downcast)
    }

    async fn run_erased(
        &mut self,
        work: Box<dyn FnOnce(&mut ClientSession) -> Outcome + Send>,
    ) -> Result<Outcome, Failure> {
        let SessionState::Open(mut session) =
            std::mem::replace(&mut self.state, SessionState::Away)
        else {
            return Err(Failure::engine_failed());
        };
        let database = Arc::clone(&session.database);
        let (interrupts, live) = (Arc::clone(&self.interrupts), Arc::clone(&database));
        let interrupted = move || interrupts.pending() || live.sql.is_closed();
        let (workers, places) = (self.handle.workers, Arc::clone(&self.handle.places));
        let job = workers.run(move || {
            let outcome = match workers.may_wait() {
                true => Arc::clone(&session.monitor.working)
                    .run(&places, interrupted, || work(&mut session)),
                false => work(&mut session),
            };
            (session, outcome)
        });
        match job.await {
            Ok((session, outcome)) => {
                self.state = SessionState::Open(session);
                Ok(outcome)
            }
            Err(error) => {
                self.handle.engine_failed(&database, error);
                Err(Failure::engine_failed())
            }
        }
    }

    /// Like [`run`](Self::run), but takes a worker permit, for work that hundreds of clients may request at once.
    async fn run_with_permit<T: Send + 'static>(
        &mut self,
        work: impl FnOnce(&mut ClientSession) -> T + Send + 'static,
    ) -> Result<T, Failure> {
        let permit = self.handle.places.enter(Purpose::Preparing).await;
        let outcome = self.run(work).await;
        drop(permit);
        outcome
    }

    /// Runs `work`, which must be short, on the current thread.
    fn run_inline<T>(&mut self, work: impl FnOnce(&mut ClientSession) -> T) -> Result<T, Failure> {
        let occupied = self.handle.occupy();
        let session = self.session()?;
        let outcome = std::panic::catch_unwind(AssertUnwindSafe(|| work(session)));
        drop(occupied);
        outcome.map_err(|_| self.abandon_session())
    }

    /// The engine panicked in an unknown state and must not be used again.
    fn abandon_session(&mut self) -> Failure {
        if let SessionState::Open(session) = std::mem::replace(&mut self.state, SessionState::Away)
        {
            self.handle
                .engine_failed(&session.database, "a statement panicked");
            session.abandon();
        }
        Failure::engine_failed()
    }

    /// Runs the statement if it is a [`Setting`], which the node handles without the engine. Returns it and the offset
    /// after it.
    pub(super) fn run_setting(&mut self, text: &Text) -> Result<Option<(Setting, usize)>, Failure> {
        let found = match text {
            Text::Prepared(id) => self.statements()?.setting(*id).map(|setting| (setting, 0)),
            Text::Sql { sql, at } => Setting::read(sql.get(*at..).unwrap_or_default())?
                .map(|(setting, tail)| (setting, at + tail)),
        };
        let Some((setting, end)) = found else {
            return Ok(None);
        };
        match setting {
            Setting::Set(_) if self.in_transaction() => {
                return Err(Failure::new(
                    ErrorCode::ERROR,
                    "cannot set read staleness inside a transaction",
                ));
            }
            Setting::Set(staleness) => self.set_staleness(staleness),
            Setting::Delete => self.delete_with_commit()?,
            Setting::Concurrency(Some(concurrency)) => self.concurrency = concurrency,
            Setting::Get | Setting::Concurrency(None) => {}
        }
        Ok(Some((setting, end)))
    }
}
