//! Queries on an application's thread, whose stack may be too small for the compiler.
//!
//! Running a compiled query needs little stack, but the engine compiles it again after a schema change. On a borrowed
//! thread the query fails with [`Error::AllowanceExceeded`] instead, and the caller restarts it on a thread of its own.

use std::cell::Cell;
use std::marker::PhantomData;

use limbo_core::LimboError;

use crate::error::Error;

thread_local! {
    static IS_BORROWED: Cell<bool> = const { Cell::new(false) };
}

/// Marks the current thread as borrowed from the application until it is dropped.
#[derive(Debug)]
pub struct BorrowedThread {
    outer: bool,
    not_send: PhantomData<*const ()>,
}

impl BorrowedThread {
    /// Marks the current thread.
    #[must_use]
    pub fn enter() -> Self {
        Self {
            outer: IS_BORROWED.replace(true),
            not_send: PhantomData,
        }
    }

    /// Returns whether the current thread may be borrowed. It may not while it runs a statement, such as in an
    /// application-defined function, because a thread holds the state of only one statement.
    #[must_use]
    pub fn is_available() -> bool {
        super::CURRENT.with_borrow(Option::is_none)
    }

    /// Returns whether the current thread is marked.
    #[must_use]
    pub fn is_current() -> bool {
        IS_BORROWED.get()
    }
}

impl Drop for BorrowedThread {
    fn drop(&mut self) {
        IS_BORROWED.set(self.outer);
    }
}

/// Stops the current statement if it is about to be compiled on a borrowed thread.
pub fn refuse_compilation() -> Result<(), LimboError> {
    if BorrowedThread::is_current() {
        super::enforce(|_| Err(Error::AllowanceExceeded))?;
    }
    Ok(())
}
