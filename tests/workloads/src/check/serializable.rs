//! The strict serializability checker for list-append transactions. A history is valid if the transactions appear to
//! run one at a time, each between its invocation and its completion.
//!
//! This is hard to decide for arbitrary reads and writes, but easy for lists (Kingsbury and Alvaro, "Elle", 2020). If
//! each element is appended once, a list *is* the order of the transactions that wrote it, and a read shows a prefix of
//! that order. The order of most pairs of transactions on the same list is therefore known:
//!
//! | edge | from | to |
//! |---|---|---|
//! | ww | the writer of an element | the writer of the next element |
//! | wr | the writer of the last element that was read | the reader |
//! | rw | a reader | the writer of the next element |
//! | time | a transaction that completed | a transaction that was invoked later |
//!
//! If these edges form a cycle, no serial order exists. The kinds of edges in the cycle determine the
//! [anomaly](Anomaly), following Adya, and the mildest anomaly is searched for last. Real-time edges between all pairs
//! would be quadratic, so completions form a separate chain that operations enter and leave (`graph.rs`).
//!
//! The checks that need no graph run first (`own.rs`, `lists.rs`). They detect reads that contradict their own
//! transaction; elements that were never appended, are duplicated, come from a failed transaction, or show an
//! intermediate state; lists of which neither is a prefix of the other; and acknowledged appends that are missing at
//! the end.
//!
//! # Included transactions
//!
//! The graph includes acknowledged transactions, and those with an unknown outcome whose writes were read, which proves
//! that they committed. Of all others, only the reads count. The database guarantees opacity: even a transaction that
//! fails in the end sees one consistent state, none of which is later rolled back. The appends of such a transaction
//! are removed from its own reads.

mod anomalies;
mod graph;
mod lists;
mod own;
#[cfg(test)]
mod tests;

use std::fmt;

use self::graph::Graph;
use self::lists::Lists;
use super::{Violation, list};
use crate::history;

#[cfg(doc)]
use super::Anomaly;

/// One operation within a transaction.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MicroOp {
    /// Appends an element to a list.
    Append {
        /// The list.
        key: i64,
        /// The element, which is unique within the list.
        element: i64,
    },
    /// Reads a whole list.
    Read {
        /// The list.
        key: i64,
        /// The result, if one was received.
        list: Option<Vec<i64>>,
    },
}

/// Operations that run atomically.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Transaction {
    /// The operations in order. The results of reads count even if the transaction failed.
    pub ops: Vec<MicroOp>,
}

/// The response to a committed transaction. The results of its reads are stored in the request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Committed;

/// An operation of this checker.
pub type Operation = history::Operation<Transaction, Committed>;

impl fmt::Display for MicroOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Append { key, element } => write!(f, "append {element} to {key}"),
            Self::Read { key, list: None } => write!(f, "read {key}"),
            Self::Read {
                key,
                list: Some(elements),
            } => write!(f, "read {key} as {}", list(elements)),
        }
    }
}

impl fmt::Display for Transaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (nth, op) in self.ops.iter().enumerate() {
            if nth > 0 {
                f.write_str(", ")?;
            }
            op.fmt(f)?;
        }
        Ok(())
    }
}

impl fmt::Display for Committed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("committed")
    }
}

/// Checks a history of transactions. Lists are initially empty.
///
/// # Errors
/// Returns the violation found or, if there are several, the most informative one.
pub fn check(operations: &[Operation]) -> Result<(), Violation> {
    let lists = Lists::of(operations)?;
    let graph = Graph::of(operations, &lists);
    anomalies::check(operations, &graph)
}
