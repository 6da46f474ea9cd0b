//! SQL functions for the internal foreign key triggers.

use ferrolite_sql_runtime::context::{self, settings};
use limbo_core::{Connection, LimboError, Value};

use super::arguments::Result;

/// Returns whether foreign keys are enforced for the connection.
pub const ENFORCED: &str = "ferrolite_foreign_keys";

/// Records a key to check at the end of the transaction or statement.
pub const RECORD_DEFERRED: &str = "ferrolite_owed";

/// Executes one of the recording functions. Its arguments are a query, a column of a child row, and the key.
pub(crate) fn note(connection: &Connection, function: &str, arguments: &[Value]) {
    let client = context::current().filter(|client| std::ptr::eq(&*client.connection, connection));
    if let (Some(client), [Value::Text(query), _, key @ ..]) = (client, arguments) {
        let keys = if function == RECORD_DEFERRED {
            &client.pending_keys
        } else {
            &client.replace_orphans
        };
        keys.note(query.as_str(), key);
    }
}

/// Records a key to check once the row that REPLACE is writing exists.
pub const RECORD_REPLACED: &str = "ferrolite_left";

/// Fails if such a key has children and no parent.
pub const CHECK_REPLACED: &str = "ferrolite_none_left";

/// Executes [`CHECK_REPLACED`].
pub(crate) fn look_up(connection: &Connection) -> Result<Value> {
    let client = context::current().filter(|client| std::ptr::eq(&*client.connection, connection));
    let Some(client) = client else {
        return Ok(Value::Null);
    };
    // If all keys are deferred, they are checked at the end of the transaction.
    let are_deferred = client.is_on(settings::DEFER_FOREIGN_KEYS);
    let keys = &client.replace_orphans;
    let has_orphans = !are_deferred && keys.has_orphans_within(&client.connection)?;
    keys.forget();
    if has_orphans {
        let message = "FOREIGN KEY constraint failed".to_owned();
        return Err(LimboError::ForeignKeyConstraint(message));
    }
    Ok(Value::Null)
}
