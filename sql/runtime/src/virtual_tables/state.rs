//! The state that a connection keeps for virtual tables. It is the engine's *context* of the connection, so that cursors
//! and functions can reach it.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use ferrolite_search::{Slicing, Store};
use limbo_core::schema::Schema;
use limbo_core::{Connection, ConnectionHooks, LimboError, SavepointMemo};
use parking_lot::Mutex;

use super::Hosted;
use super::statements::Statements;
use super::store::{SessionStore, engine_error};
use super::writers::Writers;
use crate::context::SessionContext;
use crate::context::attached::Attachment;
use crate::context::schema_cache::SchemaCache;
use crate::engine::savepoints::Savepoints;

#[derive(Default)]
pub struct State {
    pub writers: Writers,
    pub statements: Statements,
    /// The session's copy of its temporary schema.
    pub temporary: Mutex<Option<Arc<Schema>>>,
    /// The rows of the schema table, for PRAGMA functions.
    pub stored: SchemaCache,
    /// Set by the first ATTACH.
    pub session: OnceLock<Weak<SessionContext>>,
    /// The files of the session's database, for scans that bypass the engine.
    pub io: OnceLock<Arc<crate::engine::io::EngineIo>>,
    /// Set if the connection belongs to a session.
    pub savepoints: OnceLock<Arc<Savepoints>>,
    generation: AtomicUsize,
    /// The table that the engine is about to load into a schema.
    pub loading: Mutex<Option<Arc<Hosted>>>,
    /// All such tables, while the engine reads every row of a schema before it loads the first.
    pub collected: Mutex<Option<Vec<Arc<Hosted>>>>,
    pub run: Mutex<Run>,
    is_flush_deferred: AtomicBool,
}

/// The state of a statement that writes to virtual tables.
#[derive(Default, Clone, Copy)]
pub struct Run {
    /// The changed rows that `changes()` does not include yet.
    pub rows: i64,
    pub flushes_each_row: bool,
    /// Set if the statement is a command that may be split.
    pub slicing: Option<Slicing>,
    pub next_slice: Option<i64>,
}

/// [Flushes and closes](Writers::close) the writers of a connection.
pub fn close_writers(connection: &Arc<Connection>) -> Result<(), LimboError> {
    let store = SessionStore::new(connection)?;
    State::of(connection)?
        .writers
        .close(&store)
        .map_err(engine_error)
}

/// Runs ROLLBACK TO for a savepoint that is not a client's.
pub fn roll_back_to(connection: &Arc<Connection>, savepoint: &str) -> Result<(), LimboError> {
    let roll_back = || connection.execute(format!("ROLLBACK TO {savepoint}"));
    match State::of(connection)?.savepoints.get() {
        Some(savepoints) => savepoints.rolling_back(connection, roll_back),
        None => roll_back(),
    }
}

impl ConnectionHooks for State {
    fn root_statement_ended(&self, connection: &Connection, has_failed: bool) {
        if let Some(savepoints) = self.savepoints.get() {
            savepoints.statement_ended(connection, has_failed);
        }
    }

    fn transaction_rolled_back(&self, _: &Connection) {}

    fn savepoint_created(&self, connection: &Connection) -> SavepointMemo {
        match self.savepoints.get() {
            Some(savepoints) => savepoints.opened(connection),
            None => Arc::new(()),
        }
    }

    fn rolled_back_to_savepoint(&self, connection: &Connection, memo: &SavepointMemo) {
        if let Some(savepoints) = self.savepoints.get() {
            savepoints.rolled_back_to(connection, memo);
        }
    }
}

impl State {
    #[inline]
    pub fn of(connection: &Connection) -> Result<&Self, LimboError> {
        let missing = || LimboError::InternalError("a connection has no context".to_owned());
        connection.context().ok_or_else(missing)
    }

    /// Returns the attached database with this schema name, which the running statement is about to read.
    pub fn attachment(&self, alias: &str) -> Result<Option<Attachment>, LimboError> {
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
    pub fn defer_flush(&self, defers: bool) {
        self.is_flush_deferred.store(defers, Ordering::Relaxed);
    }

    pub fn is_flush_deferred(&self) -> bool {
        self.is_flush_deferred.load(Ordering::Relaxed)
    }

    /// See [`Store::generation`].
    pub(crate) fn generation(&self) -> u64 {
        self.generation.load(Ordering::Relaxed) as u64
    }

    /// Records a write to a table, or a rollback.
    pub fn advance(&self) {
        self.generation.fetch_add(1, Ordering::Relaxed);
    }

    /// Writes the buffered changes of a table, so that it can be read.
    pub fn flush(&self, store: &dyn Store, table: &Hosted) -> ferrolite_search::Result {
        self.writers.flush_table(store, table)
    }

    /// Drops everything that refers to the connection, which could otherwise never be freed.
    pub(crate) fn clear(&self) {
        self.writers.discard();
        self.statements.clear();
    }
}
