//! What remains to be done once a statement has ended: its transaction goes to the replica, and its answer waits.

use std::sync::Arc;

use super::{ClientSession, ExecutionMode};
use crate::sessions::commit_wait::CommitWait;

/// How a statement has ended.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Ending {
    /// Its transaction, if that is over, is submitted.
    Settled(CommitWait),
    /// Its transaction is over, but too large to be submitted at this pace.
    Unsettled,
}

impl ClientSession {
    /// Submits a transaction that has committed. Blocks if that is a large one.
    fn settle(&mut self) -> bool {
        let mut submitted = false;
        let (handle, database, user) = (&self.handle, &self.database, &self.user);
        self.sql.settle(|transaction| {
            handle.submit(database, &transaction, user.as_ref());
            submitted = true;
        });
        submitted
    }

    fn release_after(&mut self, control: bool) -> CommitWait {
        let submitted = self.settle();
        if submitted {
            self.handle.driver.drive();
        }
        let confirm = if control {
            // The end of a write transaction that wrote nothing: it was a read.
            self.transaction.is_write && !self.sql.in_transaction()
        } else {
            !self.transaction.is_confirmed
        };
        CommitWait {
            changed: submitted,
            ..self.observed(!submitted && confirm)()
        }
    }

    /// A statement's outcome has left the node, as [`CommitWait`] wanted it.
    pub(crate) fn released(&mut self, release: CommitWait) {
        self.transaction.is_confirmed |=
            release.confirm && self.sql.has_write_lock() && self.sql.in_transaction();
    }

    /// Whether what a statement shows, which runs now, needs a confirmation that this node leads.
    pub(crate) fn needs_confirmation(&self) -> bool {
        !self.transaction.is_confirmed
    }

    /// Says, once a statement has its snapshot, what must be true before what it shows may leave the node; `confirm` is whether
    /// nothing else proves that the node leads.
    pub(crate) fn observed(&self, confirm: bool) -> impl Fn() -> CommitWait + use<> {
        let is_committed = self.attached.is_some();
        let confirm = confirm && self.linearizable && !is_committed;
        let database = Arc::clone(&self.database);
        move || CommitWait {
            number: if is_committed {
                0
            } else {
                database.observable()
            },
            changed: false,
            confirm,
        }
    }

    /// Submits a large transaction that has just ended. Blocks.
    pub(crate) fn settle_large(&mut self) -> CommitWait {
        self.release_after(true)
    }

    /// Ends a statement, and with it its transaction if that is over; `control` is whether it only controls one.
    pub(super) fn ending(&mut self, mode: ExecutionMode, control: bool) -> Ending {
        let is_large = || self.database.sql.view().staged_frames() > self.thresholds.inline_frames;
        let ended = self.sql.has_write_lock() && !self.sql.in_transaction();
        if mode == ExecutionMode::Inline && ended && is_large() {
            Ending::Unsettled
        } else {
            Ending::Settled(self.release_after(control))
        }
    }
}
