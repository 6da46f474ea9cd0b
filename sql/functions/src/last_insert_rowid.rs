//! `last_insert_rowid()` in the presence of WITHOUT ROWID tables.
//!
//! In SQLite an insert into such a table has no rowid, and the session's last rowid is unchanged. For the engine the
//! table is an ordinary one, and the row has a rowid. The session therefore remembers its previous last rowid while the
//! engine's differs, and both its API and the SQL function return that value.

use limbo_core::{Connection, LimboError, Value};

pub(crate) const FUNCTION: &str = "last_insert_rowid";

/// Executes the SQL function.
pub(crate) fn execute(connection: &Connection) -> Result<Value, LimboError> {
    // A trigger may call it before the statement's first insert.
    ferrolite_sql_runtime::budget::restart_now()?;
    let client = ferrolite_sql_runtime::context::current();
    let last = client.map_or_else(
        || connection.last_insert_rowid(),
        |client| client.last_rowid.get(connection),
    );
    Ok(Value::from_i64(last))
}
