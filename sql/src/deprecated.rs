//! Earlier public names, kept so that programs that use them still compile.

use std::sync::Arc;

use ferrolite_wal::view::TakenTransaction;

use crate::convert::Progress;
use crate::rows::{Change, Operation, Reader};
use crate::{Database, Error, Session, Settings, Statement, Waiter, WriteLock, WriteQueue};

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

#[doc(hidden)]
impl Database {
    pub fn write_small_names(&self, lowercase: bool) {
        self.set_lowercase_names(lowercase);
    }

    pub fn start_over(&self, lock: &WriteLock) -> Result<bool, Error> {
        self.restart_wal(lock)
    }

    pub fn is_confused(self: &Arc<Self>) -> bool {
        self.has_stale_schema()
    }

    pub fn bring_up_to_date(
        self: &Arc<Self>,
    ) -> Result<Option<(WriteLock, Vec<TakenTransaction>)>, Error> {
        self.migrate()
    }

    pub fn give_up_pointer_map(
        self: &Arc<Self>,
    ) -> Result<Option<(WriteLock, TakenTransaction)>, Error> {
        self.remove_pointer_map()
    }
}

#[doc(hidden)]
impl Session {
    pub fn lose(&self) {
        self.abort_transaction();
    }

    pub fn lose_snapshot(&self, is_notified: bool) {
        self.expire_snapshot(is_notified);
    }

    pub fn rest(&mut self) {
        self.release_cache();
    }

    pub fn take_over(&self, rowid: i64, changes: i64, total: i64) -> Result<(), Error> {
        self.restore_counters(rowid, changes, total)
    }

    pub fn adopt(&mut self, settings: &Settings) {
        self.apply_settings(settings);
    }
}

#[doc(hidden)]
impl Statement {
    pub fn frees_room(&self) -> bool {
        self.frees_space()
    }

    pub fn is_personal(&self) -> bool {
        self.is_session_specific()
    }

    pub fn give_text(&mut self, nth: usize, text: String) -> Result<(), Error> {
        self.bind_text(nth, text)
    }

    pub fn give_blob(&mut self, nth: usize, blob: Vec<u8>) -> Result<(), Error> {
        self.bind_blob(nth, blob)
    }
}

#[doc(hidden)]
impl Progress {
    pub fn give_up(&self) {
        self.cancel();
    }
}

#[doc(hidden)]
impl Change<'_> {
    pub fn deed(&self) -> Operation {
        self.operation()
    }
}

#[doc(hidden)]
impl Reader {
    pub const MAX_PLACES: usize = Self::MAX_RANGES;

    pub fn with_max_places(self, max_ranges: usize) -> Self {
        self.with_max_ranges(max_ranges)
    }
}
