//! Session recovery: ensures that a statement has a session on the current engine, and decides whether it may be
//! retried.

use std::sync::Arc;
use std::time::Duration;

use ferrolite_users::Level;
use ferrolite_wire::ErrorCode;
use tokio::time::Instant;

use super::{ClientDatabase, SessionState};
use crate::databases::follower_reads::Attached;
use crate::databases::live::{DeletionWatch, LiveDatabase};
use crate::databases::read_index::Arrival;
use crate::scheduling::permits::Purpose;
use crate::sessions::client_session::ClientSession;
use crate::sessions::failure::Failure;
use crate::sessions::staleness::Staleness;
use crate::sessions::waiting::{REOPEN_PAUSE, retry_opening};

/// The arrival time and deadline of a statement, which persist across its retries.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Attempt {
    pub(crate) arrived: Instant,
    pub(crate) deadline: Instant,
    /// The statement is bound to its session by a transaction.
    pub(crate) in_transaction: bool,
    /// Set for a [linearizable](super::linearizable) session.
    pub(crate) arrival: Arrival,
    /// The deadline has been renewed for a retry.
    pub(crate) is_renewed: bool,
}

/// An open database and, on a follower, the attachment that keeps it open.
pub(crate) type Source = (Arc<LiveDatabase>, Option<Attached>);

impl ClientDatabase {
    /// Starts the clock for a statement that has just arrived.
    pub(crate) fn attempt(&self) -> Attempt {
        let arrived = Instant::now();
        let reads = &self.handle.read_index;
        let (wait, arrival) = match self.staleness {
            Some(Staleness::LINEARIZABLE) => {
                let wait = self.handle.vitals.allow_for_syncs(reads.timeout());
                (wait, reads.arrival())
            }
            Some(Staleness::Within(bound)) => (bound, Arrival::NONE),
            _ => (Duration::ZERO, Arrival::NONE),
        };
        Attempt {
            arrived,
            deadline: arrived + self.busy_timeout.max(wait),
            in_transaction: self.session_has_transaction(),
            arrival,
            is_renewed: false,
        }
    }

    /// Returns whether the client has a working session on the leader that it can use as it is, and records that use.
    pub(super) fn touch_leader_session(&self) -> bool {
        let SessionState::Open(session) = &self.state else {
            return false;
        };
        self.handle.registry.touch(&session.database);
        self.staleness.is_none()
            && session.attached.is_none()
            && !session.database.is_deleted()
            && !session.database.sql.is_closed()
    }

    /// Ensures that there is a session that provides the requested consistency.
    pub(crate) async fn ensure_session(&mut self, attempt: &Attempt) -> Result<(), Failure> {
        if let SessionState::Open(session) = &self.state {
            self.handle.registry.touch(&session.database);
        }
        let Some(staleness) = self.staleness else {
            return self.ensure_leader_session(attempt).await;
        };
        if self.uses_read_index() {
            return self.ensure_current(attempt).await;
        }
        loop {
            if self.is_usable() {
                if self.is_fresh(staleness, attempt).await? {
                    return Ok(());
                }
            } else if attempt.in_transaction {
                return Err(self.abort_transaction());
            } else {
                let source = self.source(staleness, attempt).await?;
                self.reconnect(source).await?;
            }
        }
    }

    /// Whether a failed statement may be retried: it is a stale read outside a transaction, and its database was closed
    /// under it. The first retry renews the deadline, which a long read or a pause of the node may have used up.
    pub(super) fn may_retry(&mut self, attempt: &mut Attempt) -> bool {
        let only_read = self.session().is_ok_and(|session| session.only_read);
        if self.staleness.is_none() || !only_read || self.is_usable() || attempt.in_transaction {
            return false;
        }
        if std::mem::replace(&mut attempt.is_renewed, true) {
            return Instant::now() < attempt.deadline;
        }
        attempt.deadline += attempt.arrived.elapsed();
        true
    }

    /// Ensures that there is a session on the leader, as a linearizable statement requires. A session from an earlier
    /// term as leader is unusable and is replaced.
    async fn ensure_leader_session(&mut self, attempt: &Attempt) -> Result<(), Failure> {
        loop {
            let can_move = match &self.state {
                // A new database with the same name is not the one that the client opened.
                SessionState::Open(session) if session.database.is_deleted() => {
                    return Err(Failure::deleted(&self.name));
                }
                SessionState::Parked(parked)
                    if parked
                        .deletion
                        .as_ref()
                        .is_some_and(DeletionWatch::is_deleted) =>
                {
                    return Err(Failure::deleted(&self.name));
                }
                SessionState::Open(session) if session.attached.is_some() => true,
                SessionState::Open(session) if session.database.sql.is_closed() => {
                    !session.has_private_state() && !attempt.in_transaction
                }
                SessionState::Open(_) | SessionState::Away => return Ok(()),
                SessionState::Parked(_) => true,
            };
            let (leads, serves) = self.handle.with_status(|it| (it.leads, it.serves));
            if !leads {
                return Err(Failure::not_leader());
            }
            if !can_move {
                // The transaction, temporary tables or settings were lost with the session. The client's next
                // statements depend on them, so the connection is closed to make it start over.
                return Err(Failure::not_leader().closing());
            }
            if serves {
                match self.open_live(self.level >= Level::Write).await {
                    // The database is being closed or replaced.
                    Err(failure) if failure.code == ErrorCode::IOERR_NOT_LEADER => {}
                    Err(failure)
                        if failure.code == ErrorCode::BUSY && Instant::now() < attempt.deadline => {
                    }
                    opened => {
                        self.reconnect((opened?, None)).await?;
                        continue;
                    }
                }
            }
            if Instant::now() >= attempt.deadline {
                return Err(Failure::not_leader());
            }
            tokio::time::sleep(REOPEN_PAUSE).await;
        }
    }

    /// Names the cause of a failure if the engine of the session, or of an attached database, has failed.
    pub(crate) fn explain(&self, failure: Failure) -> Failure {
        match &self.state {
            SessionState::Open(session)
                if session.database.has_failed()
                    || session.monitor.links.any(|link| link.database.has_failed()) =>
            {
                failure.after_engine_failure()
            }
            _ => failure,
        }
    }

    /// Whether there is a session whose database is open.
    pub(crate) fn is_usable(&self) -> bool {
        match &self.state {
            SessionState::Open(session) => !session.database.sql.is_closed(),
            // A lost session reports its own error when it is used.
            SessionState::Away => true,
            SessionState::Parked(_) => false,
        }
    }

    /// Opens the database on the leader, and creates it if `make` is true.
    pub(crate) async fn open_live(&self, make: bool) -> Result<Arc<LiveDatabase>, Failure> {
        retry_opening(&self.handle, || self.try_to_open_live(make)).await
    }

    async fn try_to_open_live(&self, make: bool) -> Result<Arc<LiveDatabase>, Failure> {
        let (handle, name) = (self.handle.clone(), self.name.clone());
        let open = move || {
            if !make && !handle.has_database(&name)? {
                return Err(Failure::no_database(&name));
            }
            Ok(handle.open_database(&name)?)
        };
        let opened = self.handle.workers.run(open).await;
        opened.map_err(|_| Failure::engine_failed())?
    }

    /// Starts a new session on the database. The client's statements are compiled again when they are used.
    pub(crate) async fn reconnect(&mut self, (database, attached): Source) -> Result<(), Failure> {
        self.park();
        let SessionState::Parked(parked) = std::mem::replace(&mut self.state, SessionState::Away)
        else {
            return Err(Failure::engine_failed());
        };
        let (handle, interrupts) = (self.handle.clone(), Arc::clone(&self.interrupts));
        let connect = move || match ClientSession::on(&handle, database, attached, interrupts) {
            Ok(mut session) => {
                session.statements = parked.statements;
                session.resume(parked.state);
                Ok(session)
            }
            Err(failure) => Err((failure, parked)),
        };
        let permit = self.handle.places.enter(Purpose::Preparing).await;
        let connected = self.handle.workers.run(connect).await;
        drop(permit);
        let connected = connected.map_err(|_| Failure::engine_failed())?;
        match connected {
            Ok(mut session) => {
                session.linearizable = self.staleness.is_none();
                session.refuses_writes = self.level < Level::Write;
                session.accepts_counted_text = self.accepts_counted_text;
                session.user.clone_from(&self.user);
                if let Some(functions) = &self.functions {
                    session.set_functions(Arc::clone(functions));
                }
                self.sessions += 1;
                self.state = SessionState::Open(Box::new(session));
                Ok(())
            }
            Err((failure, parked)) => {
                self.state = SessionState::Parked(parked);
                // The database was closed concurrently. The next attempt reopens it.
                let is_closed = failure.code == ErrorCode::IOERR_NOT_LEADER;
                if is_closed { Ok(()) } else { Err(failure) }
            }
        }
    }
}
