//! The set checker: additions to sets, and reads of whole sets.
//!
//! The rules are in `growing.rs`. An acknowledged element is present from then on, a failed one is never present, and
//! elements that are added together appear together.

use std::collections::BTreeMap;
use std::fmt;

use super::growing::{self, Read, Write};
use super::{Violation, list};
use crate::history;

/// A request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Adds elements atomically.
    Add {
        /// The set.
        set: i64,
        /// Elements that have not been added before.
        elements: Vec<i64>,
    },
    /// Reads all elements.
    Read {
        /// The set.
        set: i64,
    },
}

/// A response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    /// The elements were added.
    Added,
    /// All elements.
    Elements(Vec<i64>),
}

/// An operation of this checker.
pub type Operation = history::Operation<Request, Response>;

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Add { set, elements } => write!(f, "add {} to {set}", list(elements)),
            Self::Read { set } => write!(f, "read {set}"),
        }
    }
}

impl fmt::Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Added => f.write_str("done"),
            Self::Elements(elements) => {
                write!(f, "{} elements: {}", elements.len(), list(elements))
            }
        }
    }
}

/// Checks a history of additions and reads.
///
/// # Errors
/// Returns the first violation found.
pub fn check(operations: &[Operation]) -> Result<(), Violation> {
    let mut sets: BTreeMap<i64, (Vec<Write<'_>>, Vec<Read<'_>>)> = BTreeMap::new();
    for operation in operations {
        match (&operation.request, operation.answer()) {
            (Request::Add { set, elements }, _) => {
                let write = Write::new(operation, elements);
                sets.entry(*set).or_default().0.push(write);
            }
            (Request::Read { set }, Some(Response::Elements(elements))) => {
                let read = Read::new(operation, elements);
                sets.entry(*set).or_default().1.push(read);
            }
            _ => {}
        }
    }
    let mut sets = sets.values();
    sets.try_for_each(|(writes, reads)| growing::check(writes, reads))
}

#[cfg(test)]
mod tests;
