//! The fixed limits of queries and definitions, which `docs/limits.md` lists.

use crate::{Definition, Error, Result, ValueRef};

/// The length of a query, a rank function or a command. Error messages quote parts of them.
const MAX_TEXT_MIB: usize = 4;
/// The terms of a query. Each has a cursor on every segment.
const MAX_TERMS: usize = 100_000;
/// The arguments of a module. SQLite accepts about 2,000.
pub(crate) const MAX_ARGUMENTS: usize = 10_000;
/// Their total length.
const MAX_ARGUMENTS_MIB: usize = 1;
/// The result of a function, which is SQLite's default limit on a value.
const MAX_RESULT_BYTES: usize = 1_000_000_000;

pub(crate) fn too_big() -> Error {
    Error::invalid("string or blob too big")
}

pub(crate) fn check_result_size(bytes: usize) -> Result {
    (bytes <= MAX_RESULT_BYTES)
        .then_some(())
        .ok_or_else(too_big)
}

/// Checks the length of a value that will be parsed. `what` is its role.
pub(crate) fn check_length(what: &str, value: ValueRef<'_>) -> Result {
    if value.payload() <= MAX_TEXT_MIB << 20 {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "the full-text {what} is longer than {MAX_TEXT_MIB} MiB; shorten it"
    )))
}

/// The number of terms that a query has so far.
#[derive(Default)]
pub(crate) struct TermCount(usize);

impl TermCount {
    pub fn add(&mut self) -> Result {
        self.0 += 1;
        if self.0 <= MAX_TERMS {
            return Ok(());
        }
        Err(Error::invalid(format!(
            "the full-text query has more than {MAX_TERMS} terms; split it into several queries"
        )))
    }
}

pub(crate) fn check_arguments(definition: &Definition) -> Result {
    let Definition {
        name, arguments, ..
    } = definition;
    let bytes: usize = arguments.iter().map(String::len).sum();
    if arguments.len() <= MAX_ARGUMENTS && bytes <= MAX_ARGUMENTS_MIB << 20 {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "the virtual table {name} has more than {MAX_ARGUMENTS} arguments or {MAX_ARGUMENTS_MIB} MiB of them"
    )))
}
