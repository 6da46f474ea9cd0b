//! Linearizable reads on any node: sessions with a staleness bound of zero.
//!
//! Before a statement takes a snapshot, a follower obtains a [read index](crate::databases::read_index) and waits until
//! the database's engine has applied it. The leader confirms its leadership instead. A follower exposes only committed
//! data, and the leader waits for the commit of what it has read, so a read never sees more than a later one does.
//!
//! The existence of a database and its schema are read in the same way. A node that cannot prove that it is current
//! returns an error, and the client continues on another node.

use std::sync::Arc;

use ferrolite_consensus::{Index, Role};
use ferrolite_wire::ErrorCode;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use super::{Attempt, ClientDatabase, Source};
use crate::databases::read_index::{RETRY_INTERVAL, Step};
use crate::replica::event::Event;
use crate::sessions::failure::Failure;
use crate::sessions::staleness::Staleness;
use crate::sessions::waiting::REOPEN_PAUSE;

const NO_LEADER: &str = "it cannot reach a leader";
pub(super) const LAGGING: &str = "it is still catching up with the leader";

/// What a node has learned after a read arrived.
#[derive(Debug, Clone, Copy)]
enum Confirmation {
    /// This node is the leader.
    Leader,
    /// Nothing after this index was committed.
    ReadIndex(Index),
}

impl ClientDatabase {
    /// Whether the session reads linearizably on whichever node it is.
    pub(super) fn uses_read_index(&self) -> bool {
        self.staleness == Some(Staleness::LINEARIZABLE)
    }

    /// Ensures that there is a session whose next snapshot has every commit from before the statement arrived.
    pub(super) async fn ensure_current(&mut self, attempt: &Attempt) -> Result<(), Failure> {
        loop {
            if attempt.in_transaction {
                if !self.is_usable() {
                    return Err(self.abort_transaction());
                }
                if self.session()?.needs_no_freshness() {
                    return Ok(());
                }
            }
            let confirmation = self.confirm(attempt).await?;
            if !self.is_usable() && !attempt.in_transaction {
                let source = self.current_source(confirmation, attempt).await?;
                self.reconnect(source).await?;
            }
            if self.is_usable() && self.catch_up(confirmation, attempt).await? {
                return Ok(());
            }
            self.check_progress(attempt)?;
            sleep(REOPEN_PAUSE).await;
        }
    }

    /// Obtains a confirmation for the node's current role.
    async fn confirm(&self, attempt: &Attempt) -> Result<Confirmation, Failure> {
        let (handle, reads) = (&self.handle, &self.handle.read_index);
        let deadline = Instant::now() + handle.vitals.allow_for_syncs(reads.timeout());
        loop {
            let changed = reads.changed();
            if handle.status.borrow().leads {
                if let Ok(Ok(())) = timeout_at(deadline, handle.confirm()).await {
                    return Ok(Confirmation::Leader);
                }
            } else {
                self.check_follower()?;
                match reads.step(attempt.arrival, Instant::now()) {
                    Step::Confirmed(index) => return Ok(Confirmation::ReadIndex(index)),
                    Step::Ask(number) => handle.send(Event::AskFreshness(number)),
                    Step::Wait => {}
                }
            }
            if Instant::now() >= deadline {
                return Err(Failure::not_current(NO_LEADER));
            }
            let _ = timeout(RETRY_INTERVAL, changed).await;
        }
    }

    /// Fails if waiting for a read index is pointless.
    fn check_follower(&self) -> Result<(), Failure> {
        let handle = &self.handle;
        let has_halted = handle.with_status(|it| it.halted.is_some());
        let reason = if has_halted {
            "it has halted"
        } else if handle.role() == Some(Role::Spare) {
            "it is a spare, which stores no data"
        } else if handle.read_index.is_cut_off(Instant::now()) {
            NO_LEADER
        } else {
            return Ok(());
        };
        Err(Failure::not_current(reason))
    }

    /// Fails if a confirmed read should not wait any longer for this node to catch up.
    fn check_progress(&self, attempt: &Attempt) -> Result<(), Failure> {
        self.check_follower()?;
        if Instant::now() >= attempt.deadline {
            return Err(Failure::not_current(LAGGING));
        }
        Ok(())
    }

    /// Opens the database, which may still have to catch up. That it does not exist is certain only once this node is current.
    async fn current_source(
        &self,
        confirmation: Confirmation,
        attempt: &Attempt,
    ) -> Result<Source, Failure> {
        loop {
            let applied = self.handle.status.borrow().applied;
            let is_behind = matches!(confirmation, Confirmation::ReadIndex(it) if applied < it);
            match self.source(Staleness::Unlimited, attempt).await {
                Err(failure) if is_behind && failure.code == ErrorCode::DQLITE_NOTFOUND => {}
                opened => return opened,
            }
            self.check_progress(attempt)?;
            sleep(REOPEN_PAUSE).await;
        }
    }

    /// Waits until the session's engine is current. Returns false if it was closed, or the node's role has changed.
    async fn catch_up(
        &mut self,
        confirmation: Confirmation,
        attempt: &Attempt,
    ) -> Result<bool, Failure> {
        let session = self.session()?;
        let database = Arc::clone(&session.database);
        match (confirmation, &session.attached) {
            // An engine of an earlier term would be closed.
            (Confirmation::Leader, None) => {}
            (Confirmation::ReadIndex(index), Some(attached)) => {
                attached.touch();
                let followed = attached.shared();
                while followed.applied() < index && !database.sql.is_closed() {
                    self.check_progress(attempt)?;
                    let _ = timeout(RETRY_INTERVAL, followed.reached(index)).await;
                }
            }
            _ => return Ok(false),
        }
        Ok(!database.sql.is_closed())
    }
}
