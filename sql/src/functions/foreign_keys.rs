//! The functions that internal foreign key triggers call.

use limbo_core::{Connection, LimboError, Value};

use super::arguments::Result;
use crate::context::{self, settings};

/// A function that says whether foreign keys are enforced for the connection.
pub(crate) const ENFORCED: &str = "ferrolite_foreign_keys";

/// Notes a key.
pub(crate) const RECORD_DEFERRED: &str = "ferrolite_owed";

/// Notes what one of the functions is called with: a query, something of a child, and the key.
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

/// Notes a key.
pub(crate) const RECORD_REPLACED: &str = "ferrolite_left";

/// Fails if a key that was noted has children, and no parent.
pub(crate) const CHECK_REPLACED: &str = "ferrolite_none_left";

/// Fails if something that was noted is left.
pub(crate) fn look_up(connection: &Connection) -> Result<Value> {
    let client = context::current().filter(|client| std::ptr::eq(&*client.connection, connection));
    let Some(client) = client else {
        return Ok(Value::Null);
    };
    // Where all keys are deferred, they are looked up at the end.
    let are_deferred = client.is_on(settings::DEFER_FOREIGN_KEYS);
    if !are_deferred
        && client
            .replace_orphans
            .has_orphans_within(&client.connection)?
    {
        client.replace_orphans.forget();
        return Err(LimboError::ForeignKeyConstraint(
            "FOREIGN KEY constraint failed".to_owned(),
        ));
    }
    client.replace_orphans.forget();
    Ok(Value::Null)
}
