//! `total_changes()` for a session whose count differs from the engine's.
//!
//! The engine's counter cannot be set. It lacks the writes that another session has run for this one, and it includes the triggers of
//! a statement that was stopped and restarted. So the session keeps the difference.

use limbo_core::{Connection, Value};

pub(crate) const FUNCTION: &str = "total_changes";

/// The result of the SQL function.
pub(crate) fn execute(connection: &Connection) -> Value {
    let total = match ferrolite_sql_runtime::context::current() {
        Some(client) => client.total_changes.get(connection),
        None => connection.total_changes(),
    };
    Value::from_i64(total)
}
