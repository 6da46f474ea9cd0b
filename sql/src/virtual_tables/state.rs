//! The state that a connection keeps for virtual tables. It is the engine's *context* of the connection, so that cursors
//! and functions can reach it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ferrolite_search::Store;
use limbo_core::schema::Schema;
use limbo_core::{Connection, LimboError};
use parking_lot::Mutex;

use super::Hosted;
use super::statements::Statements;
use super::writers::Writers;

#[derive(Default)]
pub(crate) struct State {
    pub(crate) writers: Writers,
    pub(crate) statements: Statements,
    /// The session's copy of its temporary schema.
    pub(crate) temporary: Mutex<Option<Arc<Schema>>>,
    generation: AtomicUsize,
}

impl State {
    #[inline]
    pub(crate) fn of(connection: &Connection) -> Result<&Self, LimboError> {
        let missing = || LimboError::InternalError("a connection has no context".to_owned());
        connection.context().ok_or_else(missing)
    }

    /// See [`Store::generation`].
    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Ordering::Relaxed) as u64
    }

    /// Records a write to a table, or a rollback.
    pub(crate) fn advance(&self) {
        self.generation.fetch_add(1, Ordering::Relaxed);
    }

    /// Writes the buffered changes of a table, so that it can be read.
    pub(crate) fn flush(&self, store: &dyn Store, table: &Hosted) -> ferrolite_search::Result {
        self.writers.flush_table(store, table)
    }

    /// Drops everything that refers to the connection, which could otherwise never be freed.
    pub(crate) fn clear(&self) {
        self.writers.discard();
        self.statements.clear();
    }
}
