//! Statement completion: submits a finished transaction to the replica, and computes what the response must wait for.

use std::sync::Arc;

use ferrolite_sql::{Session, Statement};

use super::{ClientSession, ExecutionMode};
use crate::scheduling::erased::boxed;
use crate::sessions::commit_wait::CommitWait;
use crate::sessions::engines::Engine;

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
    pub(super) fn dependency_of(&self, sql: &Session, statement: &mut Statement) -> Option<u64> {
        (!self.database.is_settled()).then(|| sql.dependency_of(statement))?
    }

    /// Submits a transaction that the engine has committed, and gives up the engine. Blocks if the transaction is large.
    fn settle(&mut self, mut engine: Box<Engine>, is_control: bool, sheds: bool) -> CommitWait {
        let (mut submitted, mut lock) = (None, None);
        let (handle, database, user) = (&self.handle, &self.database, &self.user);
        engine.sql.settle_and_pass_lock(
            |transaction| {
                let mut receipts = Vec::new();
                self.tracked
                    .iter()
                    .for_each(|it| it.put_receipt(&mut receipts));
                handle.submit(database, &transaction, user.as_ref(), receipts);
                submitted = Some(transaction.number);
            },
            |released| lock = Some(released),
        );
        let confirm = match is_control {
            // A write transaction that ends without writing counts as a read.
            true => self.transaction.is_write && !engine.sql.in_transaction(),
            false => !self.transaction.is_confirmed,
        };
        if sheds {
            engine.sql.release_cache();
        }
        // The next holder of the lock must find the writer idle.
        self.set_aside(engine);
        let Some(number) = submitted else {
            drop(lock);
            return CommitWait::of_read(
                &self.database,
                self.attached.is_some(),
                confirm && self.confirms_reads(),
            );
        };
        let hands_over = self.database.sql.write_queue().waiting() > 0;
        drop(lock);
        if hands_over && let Ok(runtime) = tokio::runtime::Handle::try_current() {
            // The runtime keeps the task that was woken last for this thread. With another task in that place, the next
            // writer starts on an idle thread, while this one encodes and sends the pages.
            drop(runtime.spawn(boxed(async {})));
        }
        self.handle.driver.drive();
        CommitWait::of_own(number)
    }

    /// Records that the conditions of a [`CommitWait`] have been met.
    pub(crate) fn released(&mut self, release: CommitWait) {
        self.transaction.is_confirmed |=
            release.confirm && self.sql().is_some_and(|it| self.has_all_snapshots(it));
    }

    /// Whether a transaction is open whose later statements need not see any further commit.
    pub(super) fn has_all_snapshots(&self, sql: &Session) -> bool {
        let has_snapshot = || sql.has_snapshot() || self.concurrency.has_snapshot();
        // An attached database gets its snapshot when it is first read.
        sql.in_transaction() && (sql.has_write_lock() || has_snapshot() && !sql.has_attachments())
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
        move || CommitWait::of_read(&database, is_committed, confirm)
    }

    /// Submits a large transaction that has just ended. Blocks.
    pub(crate) fn settle_large(&mut self) -> CommitWait {
        match self.engine.take() {
            Some(engine) => self.settle(engine, true, false),
            None => self.observed(true)(),
        }
    }

    /// Completes a statement, and its transaction if that has ended.
    pub(super) fn ending(
        &mut self,
        engine: Box<Engine>,
        mode: ExecutionMode,
        is_control: bool,
        sheds: bool,
    ) -> Ending {
        let is_large = || self.database.sql.view().staged_frames() > self.thresholds.inline_frames;
        let has_ended = engine.sql.has_write_lock() && !engine.sql.in_transaction();
        if mode == ExecutionMode::Inline && has_ended && is_large() {
            self.set_aside(engine);
            return Ending::Unsettled;
        }
        Ending::Settled(self.settle(engine, is_control, sheds))
    }
}
