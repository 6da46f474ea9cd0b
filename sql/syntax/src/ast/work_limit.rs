//! Work limit and interrupts for the rewriting of a statement.
//!
//! Every [traversal](super::visit) counts its steps here. Only the rewrites of a client's own statement are
//! [`interruptible`]: the ASTs of triggers, indexes and tables are shared by all sessions, and one client's interrupt
//! must not leave them half rewritten.

use std::cell::Cell;

use ferrolite_sql_runtime::budget;

use super::visit::{Result, refuse};

#[derive(Clone, Copy)]
struct WorkLimit {
    remaining: u64,
    is_interruptible: bool,
}

thread_local! {
    static LIMIT: Cell<WorkLimit> = const {
        Cell::new(WorkLimit { remaining: u64::MAX, is_interruptible: false })
    };
}

/// Restores the enclosing state, also after a panic.
struct Restore(WorkLimit);

impl Drop for Restore {
    fn drop(&mut self) {
        LIMIT.set(self.0);
    }
}

/// Runs `act` such that traversals fail once the statement has to stop.
pub fn interruptible<T>(act: impl FnOnce() -> T) -> T {
    let _restore = Restore(LIMIT.replace(WorkLimit {
        is_interruptible: true,
        ..LIMIT.get()
    }));
    act()
}

/// Runs `act` such that traversals fail after `steps` steps in total. These do not count against an enclosing limit.
pub fn limited<T>(steps: u64, act: impl FnOnce() -> T) -> T {
    let _restore = Restore(LIMIT.replace(WorkLimit {
        remaining: steps,
        ..LIMIT.get()
    }));
    act()
}

/// Counts one step.
#[inline]
pub fn step() -> Result {
    let mut effort = LIMIT.get();
    let Some(remaining) = effort.remaining.checked_sub(1) else {
        return refuse("statement is too complex to compile");
    };
    effort.remaining = remaining;
    LIMIT.set(effort);
    if effort.is_interruptible {
        return budget::check_interrupt();
    }
    Ok(())
}
