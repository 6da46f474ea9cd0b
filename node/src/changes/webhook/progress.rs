//! The delivered position of each receiver, stored in a replicated database for the next leader.
//!
//! A leader of 0.3.0 needs the bare position in `posted`, and data of earlier releases has no other.
//! The full position in `delivered` counts only while both agree.

use ferrolite_wire::Value;
use ferrolite_wire::changes::FullPosition;

use crate::replica::handle::Handle;
use crate::sessions::deletion::FEED;
use crate::sessions::failure::Failure;
use crate::sessions::internal_queries::query;

const TABLES: [&str; 2] = ["posted", "delivered"];

fn create(table: &str) -> String {
    format!(
        "CREATE TABLE IF NOT EXISTS {table} (service TEXT NOT NULL PRIMARY KEY, position TEXT NOT NULL)"
    )
}

/// The stored position; none for a new receiver.
pub(super) async fn load(handle: &Handle, service: &str) -> Result<Option<FullPosition>, Failure> {
    let mut database = FEED.open(handle);
    let mut found = Vec::new();
    for table in TABLES {
        database.exec_text(&create(table), Vec::new()).await?;
        let select = format!("SELECT position FROM {table} WHERE service = ?");
        let rows = query(
            &mut database,
            &select,
            vec![Value::Text(service.to_owned())],
        )
        .await?;
        found.push(rows.into_iter().flatten().next().map(|value| match value {
            Value::Text(text) => text.parse::<FullPosition>().ok(),
            _ => None,
        }));
    }
    Ok(match found[..] {
        [Some(Some(bare)), Some(Some(full))] if bare.position == full.position => Some(full),
        [Some(Some(bare)), _] => Some(bare),
        // An unreadable position must not be mistaken for a new receiver. This value leads to a reported gap.
        [Some(None), _] => Some(ferrolite_wire::changes::Position::after(0).into()),
        _ => None,
    })
}

pub(super) async fn store(
    handle: &Handle,
    service: &str,
    full: FullPosition,
) -> Result<(), Failure> {
    let mut database = FEED.open(handle);
    database.exec_text("BEGIN IMMEDIATE", Vec::new()).await?;
    for (table, text) in TABLES
        .into_iter()
        .zip([full.position.to_string(), full.to_string()])
    {
        // A restore can replace the database at any time.
        database.exec_text(&create(table), Vec::new()).await?;
        let insert = format!("INSERT OR REPLACE INTO {table} VALUES (?, ?)");
        let values = vec![Value::Text(service.to_owned()), Value::Text(text)];
        database.exec_text(&insert, values).await?;
    }
    database.exec_text("COMMIT", Vec::new()).await?;
    Ok(())
}
