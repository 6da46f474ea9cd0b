//! `last_insert_rowid()` where there are tables without rowid.
//!
//! To SQLite an insert into such a table has no rowid, and the session's last one stays what it was. To the engine the table is an
//! ordinary one, and the row has a rowid. So the session remembers what its last rowid was when the engine's went astray, and both
//! its answers and the SQL function give that.

use limbo_core::{Connection, LimboError, Value};

pub(crate) const FUNCTION: &str = "last_insert_rowid";

/// What the SQL function answers.
pub(crate) fn execute(connection: &Connection) -> Result<Value, LimboError> {
    // A trigger may ask before the statement's first insert.
    crate::budget::restart_now()?;
    let client = crate::context::current();
    let last = client.map_or_else(
        || connection.last_insert_rowid(),
        |client| client.last_rowid.get(connection),
    );
    Ok(Value::from_i64(last))
}
