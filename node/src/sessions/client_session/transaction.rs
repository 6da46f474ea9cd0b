//! The state of a session's current transaction.

use crate::databases::live::Opening;

/// Reset for every transaction. An autocommit statement is a transaction of its own.
#[derive(Debug, Default)]
pub(crate) struct Transaction {
    /// The number of instructions executed so far.
    pub(super) instructions: u64,
    /// The transaction has taken its snapshot.
    pub(crate) has_snapshot: bool,
    /// The transaction has run a statement other than queries, row changes and transaction control.
    pub(crate) may_have_changed_schema: bool,
    /// The transaction holds the write lock, or held it until it ended.
    pub(super) is_write: bool,
    /// The transaction has already waited for the write lock before it needed it.
    pub(super) was_offered_lock: bool,
    /// The number of committed transactions in the snapshot, if known.
    pub(super) seen: Option<u64>,
    /// Leadership was confirmed for a statement that had the transaction's snapshot, or the write lock. No other node can
    /// have written before that statement arrived, and later reads see the same state, so they need no confirmation.
    pub(super) is_confirmed: bool,
    /// The transaction began on a nearly full disk and may only free space.
    pub(super) only_frees: bool,
    /// The transaction is that of an autocommit write, which waits for attached databases.
    pub(crate) is_commit_deferred: bool,
    /// A write of the transaction has needed much stack, and so may its commit.
    pub(super) is_deep: bool,
    /// The transaction has run ANALYZE.
    pub(super) has_analyzed: bool,
}

/// What a session contributes to the database's write predictor.
#[derive(Debug, Default)]
pub(super) struct Prediction {
    /// The first query of the latest transaction that began with one, and whether that transaction has tried to write.
    /// The write predictor learns from it when the transaction ends.
    pub(super) opening: Option<(Opening, bool)>,
    /// The last transaction that began with a query has written.
    pub(super) wrote_after_reading: bool,
}
