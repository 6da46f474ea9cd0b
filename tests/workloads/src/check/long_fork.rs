//! The long fork checker: write-once keys in groups that are read as a whole.
//!
//! A database that gives each client a consistent snapshot can still show two clients two independent writes in
//! opposite orders. Parallel snapshot isolation allows such a long fork, but serializability does not. The written keys
//! of a group form a grow-only set, whose rules are in `growing.rs`.

use std::collections::BTreeMap;
use std::fmt;

use super::growing::{self, Read, Write};
use super::{Violation, list};
use crate::history;

/// A request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Writes a key that has not been written before.
    Write {
        /// The key's group.
        group: i64,
        /// The key.
        key: i64,
    },
    /// Reads which keys of a group have been written.
    Read {
        /// The group.
        group: i64,
    },
}

/// A response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    /// The write succeeded.
    Written,
    /// The keys of the group that have been written.
    Keys(Vec<i64>),
}

/// An operation of this checker.
pub type Operation = history::Operation<Request, Response>;

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Write { group, key } => write!(f, "write {key} in group {group}"),
            Self::Read { group } => write!(f, "read group {group}"),
        }
    }
}

impl fmt::Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Written => f.write_str("done"),
            Self::Keys(keys) => f.write_str(&list(keys)),
        }
    }
}

/// Checks a history of writes and reads.
///
/// # Errors
/// Returns the first violation found.
pub fn check(operations: &[Operation]) -> Result<(), Violation> {
    let mut groups: BTreeMap<i64, (Vec<Write<'_>>, Vec<Read<'_>>)> = BTreeMap::new();
    for operation in operations {
        match (&operation.request, operation.answer()) {
            (Request::Write { group, key }, _) => {
                let write = Write::new(operation, std::slice::from_ref(key));
                groups.entry(*group).or_default().0.push(write);
            }
            (Request::Read { group }, Some(Response::Keys(keys))) => {
                let read = Read::new(operation, keys);
                groups.entry(*group).or_default().1.push(read);
            }
            _ => {}
        }
    }
    let mut groups = groups.values();
    groups.try_for_each(|(writes, reads)| growing::check(writes, reads))
}

#[cfg(test)]
mod tests;
