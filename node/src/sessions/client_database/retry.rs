//! Before a statement runs: a session of the engine that this node has now.

use std::sync::Arc;
use std::time::Duration;

use ferrolite_users::Level;
use ferrolite_wire::ErrorCode;
use tokio::time::Instant;

use super::{ClientDatabase, Parked, SessionState};
use crate::databases::follower_reads::Attached;
use crate::databases::live::{DeletionWatch, LiveDatabase};
use crate::scheduling::permits::Purpose;
use crate::sessions::client_session::ClientSession;
use crate::sessions::failure::Failure;
use crate::sessions::staleness::Staleness;

/// Pause between two checks whether the node is ready for readers.
pub(crate) const REOPEN_PAUSE: Duration = Duration::from_millis(5);

/// A statement on its way, through as many databases as it takes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Attempt {
    pub(crate) arrived: Instant,
    pub(crate) deadline: Instant,
    in_transaction: bool,
}

/// What a database is opened as.
pub(crate) type Source = (Arc<LiveDatabase>, Option<Attached>);

impl ClientDatabase {
    /// A statement has come.
    pub(crate) fn attempt(&self) -> Attempt {
        let arrived = Instant::now();
        let bound = match self.staleness {
            Some(Staleness::Within(bound)) => bound,
            _ => Duration::ZERO,
        };
        Attempt {
            arrived,
            deadline: arrived + self.busy_timeout.max(bound),
            in_transaction: self.in_transaction(),
        }
    }

    /// Has a session to run the statement in, which sees what it has to see.
    pub(crate) async fn ensure_session(&mut self, attempt: &Attempt) -> Result<(), Failure> {
        if let SessionState::Open(session) = &self.state {
            self.handle.registry.touch(&session.database);
        }
        let Some(staleness) = self.staleness else {
            return self.ensure_leader_session(attempt).await;
        };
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

    /// After a statement has failed: whether only its database was closed under it, so that it may be run again.
    pub(super) fn may_retry(&mut self, attempt: &Attempt) -> bool {
        let only_read = self.session().is_ok_and(|session| session.only_read);
        self.staleness.is_some()
            && only_read
            && !self.is_usable()
            && !attempt.in_transaction
            && Instant::now() < attempt.deadline
    }

    /// A linearizable statement needs a session on a node that leads. Where the node has led before, the session of that time is
    /// of no more use, and the client goes on with another.
    async fn ensure_leader_session(&mut self, attempt: &Attempt) -> Result<(), Failure> {
        loop {
            let can_move = match &self.state {
                // A new one of that name is not what its client had.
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
                    session.counters.shares() && !attempt.in_transaction
                }
                SessionState::Open(_) | SessionState::Away => return Ok(()),
                SessionState::Parked(_) => true,
            };
            let (leads, serves) = {
                let status = self.handle.status.borrow();
                (status.leads, status.serves)
            };
            if !leads {
                return Err(Failure::not_leader());
            }
            if !can_move {
                // With the session went its transaction, or temporary tables and settings. What its client sends now was meant for
                // these, so it has to begin again, and to know it.
                return Err(Failure::not_leader().closing());
            }
            if serves {
                match self.open_live(self.level >= Level::Write).await {
                    // It is just being closed, or replaced.
                    Err(failure) if failure.code == ErrorCode::IOERR_NOT_LEADER => {}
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

    /// Whether there is a session whose database is open.
    pub(crate) fn is_usable(&self) -> bool {
        match &self.state {
            SessionState::Open(session) => !session.database.sql.is_closed(),
            // A session that is away for good says so itself.
            SessionState::Away => true,
            SessionState::Parked(_) => false,
        }
    }

    /// The database on a node that leads, made if it may be.
    pub(crate) async fn open_live(&self, make: bool) -> Result<Arc<LiveDatabase>, Failure> {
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

    /// Goes on with a session of the database, and what was prepared before.
    pub(crate) async fn reconnect(&mut self, (database, attached): Source) -> Result<(), Failure> {
        self.park();
        let SessionState::Parked(parked) = std::mem::replace(&mut self.state, SessionState::Away)
        else {
            return Err(Failure::engine_failed());
        };
        let (handle, interrupts) = (self.handle.clone(), Arc::clone(&self.interrupts));
        let connect = move || {
            let interrupted = move || interrupts.pending();
            match ClientSession::on(&handle, database, attached, interrupted) {
                Ok(mut session) => {
                    let Parked {
                        statements,
                        counters,
                        settings,
                        ..
                    } = *parked;
                    session.sql.adopt(&settings);
                    session.statements = statements.for_new_session(|sql| session.sql.prepare(sql));
                    session.counters = counters;
                    Ok(session)
                }
                Err(failure) => Err((failure, parked)),
            }
        };
        let permit = self.handle.places.enter(Purpose::Preparing).await;
        let connected = self.handle.workers.run(connect).await;
        drop(permit);
        let connected = connected.map_err(|_| Failure::engine_failed())?;
        match connected {
            Ok(mut session) => {
                session.linearizable = self.staleness.is_none();
                session.refuses_writes = self.level < Level::Write;
                session.user.clone_from(&self.user);
                self.state = SessionState::Open(Box::new(session));
                Ok(())
            }
            Err((failure, parked)) => {
                self.state = SessionState::Parked(parked);
                // Closed in this very moment: the next attempt opens it again.
                let is_closed = failure.code == ErrorCode::IOERR_NOT_LEADER;
                if is_closed { Ok(()) } else { Err(failure) }
            }
        }
    }
}
