//! The database in which the leader keeps what libSQL's embedded replicas download, and the end of a database's history there.

use std::pin::Pin;
use std::time::Duration;

use ferrolite_users::Level;
use ferrolite_users::schema::REPLICAS_DATABASE;
use ferrolite_wire::Value;

use super::client_database::{ClientDatabase, OpenOptions};
use super::failure::Failure;
use super::internal_queries::query;
use crate::replica::handle::Handle;

/// `node/FORMATS.md` describes the tables.
#[cfg(feature = "http")]
pub(crate) const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS history (database TEXT NOT NULL PRIMARY KEY, cluster TEXT NOT NULL, oldest INTEGER NOT NULL,
        generation INTEGER NOT NULL, frames INTEGER NOT NULL, stored INTEGER NOT NULL, log_index INTEGER NOT NULL);
    CREATE TABLE IF NOT EXISTS batch (database TEXT NOT NULL, generation INTEGER NOT NULL, first INTEGER NOT NULL,
        frames INTEGER NOT NULL, content BLOB NOT NULL, PRIMARY KEY (database, generation, first))";
/// How long a write waits for that of another database, which may be large.
const BUSY_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn open(handle: &Handle) -> ClientDatabase {
    let options = OpenOptions::new(REPLICAS_DATABASE, Level::Write, None, BUSY_TIMEOUT);
    ClientDatabase::lazy(handle, options)
}

async fn is_known(handle: &Handle) -> Result<bool, Failure> {
    let looker = handle.clone();
    let is_known = handle
        .workers
        .run(move || looker.has_database(REPLICAS_DATABASE));
    Ok(is_known.await.map_err(|_| Failure::engine_failed())??)
}

/// Whether the database exists. Only the leader says that it does not.
#[cfg(feature = "http")]
pub(crate) async fn exist(handle: &Handle) -> Result<bool, Failure> {
    match super::client_database::require_database(handle, REPLICAS_DATABASE).await {
        Err(failure) if failure.code == ferrolite_wire::ErrorCode::DQLITE_NOTFOUND => Ok(false),
        required => required.map(|()| true),
    }
}

/// The database is empty after a restore, and while the first replica is being opened.
pub(crate) async fn has_tables(journal: &mut ClientDatabase) -> Result<bool, Failure> {
    let tables = "SELECT 1 FROM sqlite_master WHERE name = 'batch'";
    Ok(!query(journal, tables, Vec::new()).await?.is_empty())
}

/// Deletes the history of a database, so that its replicas get an error. This precedes its deletion or replacement.
///
/// The future is boxed because a statement can delete a database, and this runs statements.
pub(crate) fn end<'a>(
    handle: &'a Handle,
    name: &'a str,
) -> Pin<Box<dyn Future<Output = Result<(), Failure>> + Send + 'a>> {
    Box::pin(async move {
        if name == REPLICAS_DATABASE || !is_known(handle).await? {
            return Ok(());
        }
        let mut journal = open(handle);
        if !has_tables(&mut journal).await? {
            return Ok(());
        }
        let delete = "BEGIN IMMEDIATE; DELETE FROM history WHERE database = ?; DELETE FROM batch WHERE database = ?; COMMIT";
        let names = vec![Value::Text(name.to_owned()); 2];
        journal.exec_text(delete, names).await.map(drop)
    })
}
