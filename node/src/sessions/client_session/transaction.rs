//! The state of a session's current transaction.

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
    /// Leadership was confirmed for a statement that held the write lock, and with it the newest snapshot. No other
    /// node can have written before that statement arrived, so later reads in the transaction need no confirmation.
    pub(super) is_confirmed: bool,
    /// The transaction began on a nearly full disk and may only free space.
    pub(super) only_frees: bool,
}
