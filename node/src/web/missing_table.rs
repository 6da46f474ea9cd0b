//! Names the database that has a missing table. The shell defaults to the database `main` and HTTP to `default`, so a table
//! that was created with one appears to be missing with the other.

use std::time::Duration;

use ferrolite_users::Level;

use super::pool::PooledSession;
use crate::sessions::client_database::{ClientDatabase, Create, OpenOptions};
use crate::sessions::failure::Failure;
use crate::sessions::internal_queries::query;
use crate::sessions::staleness::Staleness;
use crate::users::Subject;

const BUSY_TIMEOUT: Duration = Duration::from_secs(1);

/// Appends a hint to "no such table" if the other default database has the table and the client may read it. SQLite's message
/// remains the prefix.
pub(super) async fn add_hint(session: &mut PooledSession, failure: &mut Failure) {
    if let Some(table) = failure.message.strip_prefix("no such table: ")
        && let Some(other) = locate(session, table).await
    {
        let name = &session.database.name;
        failure.message = format!(
            "no such table: {table} (this is the database {name}; the table is in the database {other}, at the URL path /{other}/)"
        );
    }
}

async fn locate(session: &mut PooledSession, table: &str) -> Option<&'static str> {
    let other = match session.database.name.as_str() {
        "default" => "main",
        "main" => "default",
        _ => return None,
    };
    let subject = session.permit.extension::<Subject>()?;
    if subject.rights(other).await.database < Level::Read {
        return None;
    }
    // A stale read needs no leader and never creates the database.
    let options = OpenOptions::new(other, Level::Read, Some(Staleness::Unlimited), BUSY_TIMEOUT);
    let handle = session.database.handle.clone();
    let mut database = ClientDatabase::open(&handle, options, Create::OnWrite)
        .await
        .ok()?;
    let sql =
        "SELECT 1 FROM sqlite_schema WHERE type IN ('table', 'view') AND name = ? COLLATE NOCASE";
    let table = table.strip_prefix("main.").unwrap_or(table);
    let rows = query(&mut database, sql, vec![table.into()]).await.ok()?;
    (!rows.is_empty()).then_some(other)
}
