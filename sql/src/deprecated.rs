//! Earlier public names, kept so that programs that use them still compile.

use crate::{Database, Session, Statement, Waiter, WriteLock, WriteQueue};

pub use crate::{Environment as Surroundings, PageSnapshot as Copy, import_check as foreign};

/// Earlier name of [`WriteLock`].
#[deprecated(note = "renamed to `WriteLock`")]
pub type Turn = WriteLock;

/// Earlier name of [`WriteQueue`].
#[deprecated(note = "renamed to `WriteQueue`")]
pub type TurnLine = WriteQueue;

/// Earlier name of [`Waiter`].
#[deprecated(note = "renamed to `Waiter`")]
pub type Ticket = Waiter;

impl Database {
    /// Earlier name of [`write_queue`](Self::write_queue).
    #[deprecated(note = "renamed to `write_queue`")]
    #[must_use]
    pub fn line(&self) -> &WriteQueue {
        self.write_queue()
    }
}

impl Session {
    /// Earlier name of [`take_write_lock`](Self::take_write_lock).
    #[deprecated(note = "renamed to `take_write_lock`")]
    pub fn take_turn(&mut self, lock: WriteLock) {
        self.take_write_lock(lock);
    }

    /// Earlier name of [`has_write_lock`](Self::has_write_lock).
    #[deprecated(note = "renamed to `has_write_lock`")]
    #[must_use]
    pub fn has_turn(&self) -> bool {
        self.has_write_lock()
    }

    /// Earlier name of [`lacks_write_lock`](Self::lacks_write_lock).
    #[deprecated(note = "renamed to `lacks_write_lock`")]
    #[must_use]
    pub fn lacks_turn(&self, statement: &Statement) -> bool {
        self.lacks_write_lock(statement)
    }
}

impl Statement {
    /// Earlier name of [`needs_write_lock`](Self::needs_write_lock).
    #[deprecated(note = "renamed to `needs_write_lock`")]
    #[must_use]
    pub fn needs_turn(&self) -> bool {
        self.needs_write_lock()
    }
}
