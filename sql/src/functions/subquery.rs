//! Resolves `ferrolite_query`, which runs a subquery of an upsert.

use std::cell::Cell;

use limbo_core::Func;

pub(crate) const FUNCTION: &str = "ferrolite_query";

thread_local! {
    /// A query runs for the function. None of these calls it again.
    pub(crate) static IS_RUNNING: Cell<bool> = const { Cell::new(false) };
}

/// The function, if it is called by this name.
pub(crate) fn function(name: &str) -> Option<Func> {
    let is_it = name.eq_ignore_ascii_case(FUNCTION) && !IS_RUNNING.get();
    is_it.then(|| Func::Dialect(FUNCTION.to_owned()))
}
