//! Name resolution for `ferrolite_query`, which runs a [subquery of an upsert](crate::compat::upsert_subquery).

use std::cell::Cell;

use limbo_core::Func;

pub(crate) const FUNCTION: &str = "ferrolite_query";

thread_local! {
    /// Set while such a query runs. It cannot call the function again.
    pub(crate) static IS_RUNNING: Cell<bool> = const { Cell::new(false) };
}

/// Returns the function if `name` is its name.
pub(crate) fn function(name: &str) -> Option<Func> {
    let is_it = name.eq_ignore_ascii_case(FUNCTION) && !IS_RUNNING.get();
    is_it.then(|| Func::Dialect(FUNCTION.to_owned()))
}
