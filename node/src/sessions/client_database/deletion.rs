//! The deletion of a database with everything that the cluster keeps under its name. Every route ends in [`delete`].
//!
//! | State | Ends |
//! |---|---|
//! | Grants | before the deletion: [`GRANTS`] |
//! | The size limit and the write block | before the deletion: [`LIMITS`] |
//! | The lost PRAGMAs of its libSQL clients | before the deletion: [`LOST_PRAGMAS`] |
//! | The change feed, and with it the changes that a webhook has not delivered | before the deletion: [`FEED`] |
//! | The pages for embedded replicas | before the deletion: [`REPLICA_HISTORY`] |
//! | The database's file, its sessions and attachments | with the [deletion's entry](crate::storage::deletion) |
//! | A feed that was enabled again meanwhile | with that entry, in each node's [journal](crate::journal) |
//! | Statement statistics, sizes and cached pages | when a node applies that entry, or a later snapshot |
//! | Its pages in the log | seconds later, in each node's purge |
//!
//! Each of the first five is a transaction of a system database. They come first, so that a failover can leave a database without
//! its state, but never state without its database. Repeating the deletion completes it.

use std::pin::Pin;
use std::time::Duration;

use ferrolite_users::Level;
use ferrolite_users::schema::{self, is_internal};
use ferrolite_wire::{ErrorCode, Value};
use tokio::time::Instant;

use super::internal_queries::query;
use super::{ClientDatabase, OpenOptions, require_database, wait_until_serving};
use crate::replica::handle::Handle;
use crate::sessions::failure::Failure;
use crate::sessions::waiting::retry_while_busy;

/// How long a write waits for that of another database, which may be large.
const BUSY_TIMEOUT: Duration = Duration::from_secs(60);

/// The tables of a system database whose column `database` has the name of a database. They are created together, on first use.
pub(crate) struct NamedState {
    database: &'static str,
    tables: &'static [&'static str],
}

const GRANTS: NamedState = NamedState {
    database: schema::DATABASE,
    tables: &["allowed"],
};
pub(crate) const LIMITS: NamedState = NamedState {
    database: schema::LIMITS_DATABASE,
    tables: &["limits"],
};
pub(crate) const LOST_PRAGMAS: NamedState = NamedState {
    database: schema::LIMITS_DATABASE,
    tables: &["lost_pragma"],
};
pub(crate) const FEED: NamedState = NamedState {
    database: schema::CHANGES_DATABASE,
    tables: &["followed"],
};
pub(crate) const REPLICA_HISTORY: NamedState = NamedState {
    database: schema::REPLICAS_DATABASE,
    tables: &["history", "batch"],
};

impl NamedState {
    /// A session on the system database, for the node's own writes.
    pub(crate) fn open(&self, handle: &Handle) -> ClientDatabase {
        let options = OpenOptions::new(self.database, Level::Write, None, BUSY_TIMEOUT);
        ClientDatabase::lazy(handle, options)
    }

    pub(crate) async fn has_tables(&self, session: &mut ClientDatabase) -> Result<bool, Failure> {
        let sql = "SELECT 1 FROM sqlite_schema WHERE name = ?";
        let first = self.tables.iter().take(1).map(|table| Value::from(*table));
        Ok(!query(session, sql, first.collect()).await?.is_empty())
    }

    /// Deletes the rows of the database `name`.
    ///
    /// The future is boxed because a statement can delete a database, and this runs statements.
    pub(crate) fn end<'a>(
        &'a self,
        handle: &'a Handle,
        name: &'a str,
    ) -> Pin<Box<dyn Future<Output = Result<(), Failure>> + Send + 'a>> {
        Box::pin(async move {
            let (looker, database) = (handle.clone(), self.database);
            let exists = handle.workers.run(move || looker.has_database(database));
            if is_internal(name) || !exists.await.map_err(|_| Failure::engine_failed())?? {
                return Ok(());
            }
            let mut session = self.open(handle);
            if !self.has_tables(&mut session).await? {
                return Ok(());
            }
            let delete = |table| format!("DELETE FROM {table} WHERE database = ?");
            let deletes: Vec<_> = self.tables.iter().map(delete).collect();
            let script = format!("BEGIN IMMEDIATE; {}; COMMIT", deletes.join("; "));
            let names = vec![Value::from(name); deletes.len()];
            session.exec_text(&script, names).await.map(drop)
        })
    }
}

/// Lists a database among the store's `deleting` until it is dropped.
struct InProgress<'a>(&'a Handle, &'a str);

impl Drop for InProgress<'_> {
    fn drop(&mut self) {
        self.0.store.deleting.send_modify(|names| {
            if let Some(at) = names.iter().position(|name| name == self.1) {
                names.swap_remove(at);
            }
        });
    }
}

/// [Deletes](delete) a database that a request names. Waits at most `busy_timeout` for an import or another deletion.
pub(crate) async fn drop_database(
    handle: &Handle,
    name: &str,
    busy_timeout: Duration,
) -> Result<(), Failure> {
    check_droppable(name)?;
    wait_until_serving(handle, busy_timeout).await?;
    let attempt = || async move {
        require_database(handle, name).await?;
        delete(handle, name).await
    };
    retry_while_busy(Instant::now() + busy_timeout, attempt).await
}

/// Deletes a database on the leader, and waits until its name opens a new one. It continues if the caller is cancelled, as by a node
/// that has forwarded the request and sees its grant revoked.
pub(crate) async fn delete(handle: &Handle, name: &str) -> Result<(), Failure> {
    let (handle, name) = (handle.clone(), name.to_owned());
    let task = tokio::spawn(async move { run(&handle, &name).await });
    task.await.map_err(|_| Failure::engine_failed())?
}

async fn run(handle: &Handle, name: &str) -> Result<(), Failure> {
    let deleting = &handle.store.deleting;
    deleting.send_modify(|names| names.push(name.to_owned()));
    let _in_progress = InProgress(handle, name);
    // Earlier releases allowed a database with such a name, whose grants also cover others.
    if schema::prefix(name).is_none() {
        GRANTS.end(handle, name).await?;
    }
    LIMITS.end(handle, name).await?;
    LOST_PRAGMAS.end(handle, name).await?;
    FEED.end(handle, name).await?;
    REPLICA_HISTORY.end(handle, name).await?;
    Ok(handle.delete_database(name.to_owned()).await?)
}

/// Refuses to drop the cluster's users, limits or switch of change feeds. Some file systems ignore case.
pub(crate) fn check_droppable(name: &str) -> Result<(), Failure> {
    if ![GRANTS, LIMITS, FEED]
        .iter()
        .any(|it| it.database.eq_ignore_ascii_case(name))
    {
        return Ok(());
    }
    let message = format!("{name} is a system database and cannot be dropped");
    Err(Failure::new(ErrorCode::AUTH, message))
}
