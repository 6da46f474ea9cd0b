//! `total_changes()` for a session whose count differs from the engine's.
//!
//! The engine's counter cannot be set. It lacks the writes that another session has run for this one, and it includes the triggers of
//! a statement that was stopped and restarted. So the session keeps the difference.

use std::sync::atomic::{AtomicI64, Ordering};

use limbo_core::{Connection, Value};

pub(crate) const FUNCTION: &str = "total_changes";

/// The difference between the session's count and the engine's.
#[derive(Debug, Default)]
pub(crate) struct TotalChanges(AtomicI64);

impl TotalChanges {
    pub(crate) fn get(&self, connection: &Connection) -> i64 {
        connection.total_changes() + self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn set(&self, connection: &Connection, total: i64) {
        self.0
            .store(total - connection.total_changes(), Ordering::Relaxed);
    }
}

/// The result of the SQL function.
pub(crate) fn answer(connection: &Connection) -> Value {
    let total = match crate::dialect::context::running() {
        Some(client) => client.total_changes.get(connection),
        None => connection.total_changes(),
    };
    Value::from_i64(total)
}
