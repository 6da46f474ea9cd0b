//! `last_insert_rowid()` where there are tables without rowid.
//!
//! To SQLite an insert into such a table has no rowid, and the session's last one stays what it was. To the engine the table is an
//! ordinary one, and the row has a rowid. So the session remembers what its last rowid was when the engine's went astray, and both
//! its answers and the SQL function give that.

use std::sync::{Mutex, PoisonError};

use limbo_core::{Connection, LimboError, Value};

pub(crate) const FUNCTION: &str = "last_insert_rowid";

/// The last rowid of a session, where the engine has another.
#[derive(Debug, Default)]
pub(crate) struct LastRowid(Mutex<Option<Hidden>>);

#[derive(Debug, Clone, Copy)]
struct Hidden {
    engine: i64,
    real: i64,
}

impl LastRowid {
    fn hidden(&self) -> std::sync::MutexGuard<'_, Option<Hidden>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The session's last rowid.
    pub(crate) fn get(&self, connection: &Connection) -> i64 {
        let engine = connection.last_insert_rowid();
        match *self.hidden() {
            Some(hidden) if hidden.engine == engine => hidden.real,
            _ => engine,
        }
    }

    /// The engine's last rowid is that of a table without rowid; `real` was the last before.
    pub(crate) fn hide(&self, connection: &Connection, real: i64) {
        let engine = connection.last_insert_rowid();
        *self.hidden() = (engine != real).then_some(Hidden { engine, real });
    }

    /// The engine's last rowid is right again.
    pub(crate) fn show(&self) {
        *self.hidden() = None;
    }

    /// Whether the engine's last rowid is not the session's.
    pub(crate) fn is_hidden(&self) -> bool {
        self.hidden().is_some()
    }
}

/// What the SQL function answers.
pub(crate) fn answer(connection: &Connection) -> Result<Value, LimboError> {
    // A trigger may ask before the statement's first insert.
    crate::budget::restart_now()?;
    let client = crate::dialect::context::running();
    let last = client.map_or_else(
        || connection.last_insert_rowid(),
        |client| client.last_rowid.get(connection),
    );
    Ok(Value::from_i64(last))
}
