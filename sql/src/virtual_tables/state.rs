//! The state that a connection keeps for virtual tables. It is the engine's *context* of the connection, so that cursors
//! and functions can reach it.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use ferrolite_search::{Slicing, Store};
use limbo_core::schema::Schema;
use limbo_core::{Connection, LimboError};
use parking_lot::Mutex;

use super::Hosted;
use super::statements::Statements;
use super::store::{SessionStore, engine_error};
use super::writers::Writers;
use crate::budget;
use crate::context::SessionContext;
use crate::context::attached::Attachment;
use crate::engine::spilled_pages;

#[derive(Default)]
pub(crate) struct State {
    pub(crate) writers: Writers,
    pub(crate) statements: Statements,
    /// The session's copy of its temporary schema.
    pub(crate) temporary: Mutex<Option<Arc<Schema>>>,
    /// Set by the first ATTACH.
    pub(crate) session: OnceLock<Weak<SessionContext>>,
    /// The files of the session's database, for scans that bypass the engine.
    pub(crate) io: OnceLock<Arc<crate::engine::io::EngineIo>>,
    generation: AtomicUsize,
    /// The table that the engine is about to load into a schema.
    pub(crate) loading: Mutex<Option<Arc<Hosted>>>,
    /// All such tables, while the engine reads every row of a schema before it loads the first.
    pub(crate) collected: Mutex<Option<Vec<Arc<Hosted>>>>,
    pub(crate) run: Mutex<Run>,
    is_flush_deferred: AtomicBool,
    /// No other statement can be running when the current write halts.
    pub(crate) halts_alone: AtomicBool,
}

/// The state of a statement that writes to virtual tables.
#[derive(Default, Clone, Copy)]
pub(crate) struct Run {
    /// The changed rows that `changes()` does not include yet.
    pub(crate) rows: i64,
    pub(crate) flushes_each_row: bool,
    /// Set if the statement is a command that may be split.
    pub(crate) slicing: Option<Slicing>,
    pub(crate) next_slice: Option<i64>,
}

/// [Flushes and closes](Writers::close) the writers of a connection.
pub(crate) fn close_writers(connection: &Arc<Connection>) -> Result<(), LimboError> {
    let store = SessionStore::new(connection)?;
    State::of(connection)?
        .writers
        .close(&store)
        .map_err(engine_error)
}

impl State {
    #[inline]
    pub(crate) fn of(connection: &Connection) -> Result<&Self, LimboError> {
        let missing = || LimboError::InternalError("a connection has no context".to_owned());
        connection.context().ok_or_else(missing)
    }

    /// Returns the attached database with this schema name, which the running statement is about to read.
    pub(crate) fn attachment(&self, alias: &str) -> Result<Option<Attachment>, LimboError> {
        let Some(session) = self.session.get().and_then(Weak::upgrade) else {
            return Ok(None);
        };
        let found = session.attached.named(alias);
        found
            .as_ref()
            .map(|it| session.attached.read(it))
            .transpose()?;
        Ok(found)
    }

    /// Sets whether the next statement may leave its changes buffered.
    pub(crate) fn defer_flush(&self, defers: bool) {
        self.is_flush_deferred.store(defers, Ordering::Relaxed);
    }

    pub(crate) fn is_flush_deferred(&self) -> bool {
        self.is_flush_deferred.load(Ordering::Relaxed)
    }

    /// [Bounds the memory](spilled_pages) of the coming commit. No cursor may be in use, and an error must roll the
    /// transaction back.
    pub(crate) fn prepare_commit(&self, connection: &Connection) -> Result<(), LimboError> {
        match self.io.get() {
            Some(io) => budget::unstoppable(|| {
                spilled_pages::exclude_from_commit(&connection.get_pager(), &io.view)
            }),
            None => Ok(()),
        }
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
