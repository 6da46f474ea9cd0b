//! Reads that may be stale: where they are run, and when they may.
//!
//! A client that allows them is not bound to what the node is. While the node follows, the client has a session of a database that is
//! [open for that](crate::databases::follower_reads); while it leads, one of the engine that everybody uses, whose answers still wait until a
//! quorum has what they show, but not for a proof that this node is the leader. When the one is closed, the client goes on with
//! the other, with what its client has prepared; so all that a client notices of an election is that a statement took longer.
//! Only a transaction cannot be taken along.
//!
//! A bound counts from the moment in which the statement has come: what was committed longer before that than the bound is
//! shown. So a bound of nothing at all can be met, and makes reads on a node that follows linearizable; one that counted from the
//! moment of the snapshot would ask for what no network can do.

use std::sync::Arc;
use std::time::Duration;

use ferrolite_wire::ErrorCode;
use tokio::time::Instant;

use super::client_database::{Attempt, ClientDatabase, REOPEN_PAUSE, Source};
use super::failure::Failure;
use super::staleness::Staleness;
use crate::databases::follower_reads::Unopened;
use crate::databases::freshness::{MIN_QUERY_INTERVAL, Question};
use crate::replica::event::Event;

/// A question to the leader that was not answered within this time is asked again.
const QUERY_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// If it was answered, and what is to be applied does not come within this time, it is asked again: with its answer, a leader tells
/// what is committed of what this node is known to hold, and when it answered first, that may not have been all.
const COMMIT_RETRY_INTERVAL: Duration = Duration::from_millis(10);

impl ClientDatabase {
    /// Opens the database, as old as it may be. A bound is for the statements that come.
    pub(super) async fn open_stale(&mut self) -> Result<(), Failure> {
        let attempt = self.attempt();
        while !self.is_usable() {
            let staleness = self.staleness.unwrap_or(Staleness::Unlimited);
            let source = self.source(staleness, &attempt).await?;
            self.reconnect(source).await?;
        }
        Ok(())
    }

    /// A transaction goes with the database that it was in.
    pub(super) fn abort_transaction(&mut self) -> Failure {
        let has_followed = self
            .session()
            .is_ok_and(|session| session.attached.is_some());
        self.park();
        if has_followed {
            Failure::snapshot_lost()
        } else {
            // It may have written: what comes for it now must not be committed by itself.
            Failure::not_leader().closing()
        }
    }

    /// The database, opened as what the node is now.
    pub(super) async fn source(
        &self,
        staleness: Staleness,
        attempt: &Attempt,
    ) -> Result<Source, Failure> {
        loop {
            let (leads, serves) = {
                let status = self.handle.status.borrow();
                (status.leads, status.serves)
            };
            if serves {
                match self.open_live(false).await {
                    // It leads no more, or the database is just being replaced.
                    Err(failure) if failure.code == ErrorCode::IOERR_NOT_LEADER => {}
                    Err(failure) if failure.code == ErrorCode::BUSY => {}
                    opened => return Ok((opened?, None)),
                }
            } else if !leads {
                match self.handle.follow_database(&self.name).await {
                    Ok(attached) => return Ok((Arc::clone(&attached.live), Some(attached))),
                    Err(Unopened::Failed(error)) => return Err(error.into()),
                    Err(Unopened::Missing) if self.is_up_to_date(staleness, attempt) => {
                        let is_alone = self.handle.status.borrow().leader.is_none();
                        return Err(if is_alone {
                            Failure::no_database_known(&self.name)
                        } else {
                            Failure::no_database(&self.name)
                        });
                    }
                    Err(Unopened::Missing | Unopened::NotNow) => {}
                }
            }
            if Instant::now() >= attempt.deadline {
                return Err(Failure::new(
                    ErrorCode::BUSY,
                    "this node cannot be read from now: it is being elected, or has to catch up; ask another node, or later",
                ));
            }
            tokio::time::sleep(REOPEN_PAUSE).await;
        }
    }

    /// Whether a database that is not here cannot be one that this node has not heard of yet.
    fn is_up_to_date(&self, staleness: Staleness, attempt: &Attempt) -> bool {
        let Staleness::Within(bound) = staleness else {
            return true;
        };
        let since = self.since(bound, attempt);
        let applied = self.handle.status.borrow().applied;
        if self.handle.freshness.as_of(applied) >= Some(since) {
            return true;
        }
        self.ask(since);
        false
    }

    /// Waits until a statement that begins now sees what it has to. False if the database was closed meanwhile.
    pub(super) async fn is_fresh(
        &mut self,
        staleness: Staleness,
        attempt: &Attempt,
    ) -> Result<bool, Failure> {
        let handle = self.handle.clone();
        let session = self.session()?;
        let progress = session.attached.as_ref().map(|attached| {
            attached.touch();
            attached.progress()
        });
        let Staleness::Within(bound) = staleness else {
            return Ok(true);
        };
        if session.transaction.has_snapshot || session.sql.has_write_lock() {
            return Ok(true);
        }
        let database = Arc::clone(&session.database);
        let since = self.since(bound, attempt);
        let Some(mut progress) = progress else {
            // It has everything that is committed.
            if handle.freshness.as_of(u64::MAX) >= Some(since) {
                return Ok(!database.sql.is_closed());
            }
            let deadline = attempt.deadline;
            return match tokio::time::timeout_at(deadline, handle.confirm()).await {
                // It leads, but perhaps again, and with another engine.
                Ok(Ok(())) => Ok(!database.sql.is_closed()),
                // It leads no more, and its databases are closed, or will be.
                Ok(Err(_)) => {
                    tokio::time::sleep(REOPEN_PAUSE).await;
                    Ok(false)
                }
                Err(_) => Err(Failure::too_stale(bound, None)),
            };
        };
        let mut answers = handle.freshness.answers();
        let mut asked_again = Instant::now();
        loop {
            let as_of = handle.freshness.as_of(*progress.borrow_and_update());
            if as_of >= Some(since) {
                // Those that come after this one need not wait, if they come soon.
                let ahead = since + bound / 2;
                if as_of < Some(ahead) {
                    self.ask(ahead);
                }
                return Ok(true);
            }
            if database.sql.is_closed() {
                return Ok(false);
            }
            let now = Instant::now();
            if now >= attempt.deadline {
                let behind = as_of.map(|as_of| now.saturating_duration_since(as_of));
                return Err(Failure::too_stale(bound, behind));
            }
            let pause = if handle.freshness.needed(since).is_none() {
                self.ask(since)
            } else if now < asked_again + COMMIT_RETRY_INTERVAL {
                COMMIT_RETRY_INTERVAL
            } else {
                asked_again = now;
                self.ask(now)
            };
            let until = attempt.deadline.min(now + pause);
            tokio::select! {
                _ = answers.changed() => {}
                _ = progress.changed() => {}
                () = database.closed() => {}
                () = tokio::time::sleep_until(until) => {}
            }
        }
    }

    /// The moment before which everything has to be there.
    fn since(&self, bound: Duration, attempt: &Attempt) -> Instant {
        let since = attempt.arrived.checked_sub(bound);
        since.unwrap_or_else(|| self.handle.freshness.began())
    }

    /// Asks the leader how far the cluster is, unless somebody has, later than `since`. Returns for how long to wait for what
    /// comes of it.
    fn ask(&self, since: Instant) -> Duration {
        let freshness = &self.handle.freshness;
        match freshness.question(since, QUERY_RETRY_INTERVAL) {
            Question::Ask(number) => self.handle.send(Event::AskFreshness(number)),
            Question::IsAsked => {}
            Question::TooSoon => return MIN_QUERY_INTERVAL,
        }
        QUERY_RETRY_INTERVAL
    }
}
