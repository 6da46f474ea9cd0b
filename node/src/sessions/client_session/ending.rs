//! Statement completion: submits a finished transaction to the replica, and computes what the response must wait for.

use std::sync::Arc;

use super::{ClientSession, ExecutionMode};
use crate::scheduling::erased::boxed;
use crate::sessions::commit_wait::CommitWait;
use crate::sessions::statements::CachedStatement;

/// The state of the transaction after a statement.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Ending {
    /// The transaction has been submitted, if it has ended.
    Settled(CommitWait),
    /// The transaction has ended, but is too large to be submitted inline.
    Unsettled,
}

impl Ending {
    /// Shortens the wait of a query that has this [dependency](ClientSession::dependency_of).
    pub(super) fn at_most(self, dependency: Option<u64>) -> Self {
        match (self, dependency) {
            (Self::Settled(wait), Some(number)) if !wait.changed => Self::Settled(CommitWait {
                number: number.min(wait.number),
                ..wait
            }),
            _ => self,
        }
    }
}

impl ClientSession {
    /// The last transaction that can have affected a query that has just succeeded, if that is known and may save a wait.
    pub(super) fn dependency_of(&self, cached: &mut CachedStatement) -> Option<u64> {
        (!self.database.is_settled()).then(|| self.sql.dependency_of(&mut cached.statement))?
    }

    /// Submits a transaction that the engine has committed, and returns its number. Blocks if it is large.
    fn settle(&mut self) -> Option<u64> {
        let mut submitted = None;
        let (handle, database, user) = (&self.handle, &self.database, &self.user);
        self.sql.settle(|transaction| {
            let mut receipts = Vec::new();
            self.claim
                .iter()
                .for_each(|it| it.put_receipt(&mut receipts));
            handle.submit(database, &transaction, user.as_ref(), receipts);
            submitted = Some(transaction.number);
        });
        submitted
    }

    fn release_after(&mut self, control: bool) -> CommitWait {
        let hands_over = self.sql.has_write_lock() && self.database.sql.write_queue().waiting() > 0;
        let submitted = self.settle();
        if submitted.is_some() {
            if hands_over && let Ok(runtime) = tokio::runtime::Handle::try_current() {
                // The runtime keeps the task that was woken last for this thread. With another task in that place, the next
                // writer starts on an idle thread, while this one encodes and sends the pages.
                drop(runtime.spawn(boxed(async {})));
            }
            self.handle.driver.drive();
        }
        let confirm = if control {
            // A write transaction that ends without writing counts as a read.
            self.transaction.is_write && !self.sql.in_transaction()
        } else {
            !self.transaction.is_confirmed
        };
        submitted.map_or_else(|| self.observed(confirm)(), CommitWait::of_own)
    }

    /// Records that the conditions of a [`CommitWait`] have been met.
    pub(crate) fn released(&mut self, release: CommitWait) {
        self.transaction.is_confirmed |=
            release.confirm && self.sql.has_write_lock() && self.sql.in_transaction();
    }

    /// Whether the session's reads are linearizable by a confirmation of this node's leadership.
    pub(crate) fn confirms_reads(&self) -> bool {
        self.linearizable && self.attached.is_none()
    }

    /// Whether the result of the running statement needs a leadership confirmation.
    pub(crate) fn needs_confirmation(&self) -> bool {
        !self.transaction.is_confirmed
    }

    /// Returns a function that computes the [`CommitWait`] of a statement once it has its snapshot. `confirm` is true
    /// if nothing else proves that this node is the leader.
    pub(crate) fn observed(&self, confirm: bool) -> impl Fn() -> CommitWait + use<> {
        let is_committed = self.attached.is_some();
        let confirm = confirm && self.confirms_reads();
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

    /// Completes a statement, and its transaction if that has ended. `control` is true for transaction control
    /// statements.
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
