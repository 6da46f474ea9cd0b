//! Name resolution for `ferrolite_query`, which runs a subquery of an upsert.

use std::cell::Cell;

use limbo_core::Func;

pub const FUNCTION: &str = "ferrolite_query";
/// The same function, for a query that is evaluated only once.
pub const UNCORRELATED: &str = "ferrolite_uncorrelated_query";

thread_local! {
    /// Set while such a query runs. It cannot call the function again.
    pub static IS_RUNNING: Cell<bool> = const { Cell::new(false) };
}

/// Returns the function if `name` is one of its names.
pub fn function(name: &str) -> Option<Func> {
    let mut names = [FUNCTION, UNCORRELATED].into_iter();
    let own = names.find(|own| own.eq_ignore_ascii_case(name) && !IS_RUNNING.get())?;
    Some(Func::Dialect(own.to_owned()))
}
