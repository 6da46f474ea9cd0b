//! Databases that clients [delete](crate::storage::deletion), and clients whose database was deleted.
//!
//! There are two ways to ask for it. The request DROP names a database, which need not be open, nor fit to be opened. And
//! dqlite has a statement, for a transaction that has the write lock:
//!
//! ```sql
//! BEGIN IMMEDIATE; PRAGMA delete_database; COMMIT
//! ```
//!
//! It takes effect with the COMMIT, and what else the transaction did goes with the database. That session goes on with a new,
//! empty one. All others that had the database open are told so, and hung up on: what they believe to be there is gone, and
//! programs that keep connections open must not go on with one that is of no use.
//!
//! The cluster's own databases cannot be deleted either way.

use ferrolite_wire::{ErrorCode, Request, Response};

use super::Connection;
use crate::sessions::export::run_blocking;
use crate::sessions::failure::Failure;
use crate::sessions::import::check_droppable;

impl Connection {
    pub(super) async fn drop_database(&mut self, name: String) -> Result<Response, Failure> {
        check_droppable(&name)?;
        self.wait_until_serving().await?;
        let (handle, wanted) = (self.context.handle.clone(), name.clone());
        if !run_blocking(move || handle.has_database(&wanted)).await?? {
            self.context.handle.confirm().await?;
            return Err(Failure::no_database(&name));
        }
        let user = self.access.name().await;
        self.context.handle.delete_database(name, user).await?;
        Ok(Response::Empty)
    }

    /// What a request about an open database has failed with, unless the real reason is that the database was deleted.
    pub(super) fn explain(&self, database: Option<u64>, failure: Failure) -> Failure {
        let database = database.and_then(|id| self.databases.get(usize::try_from(id).ok()?));
        match database {
            Some(database)
                if failure.code == ErrorCode::IOERR_NOT_LEADER && database.is_deleted() =>
            {
                Failure::deleted(&database.name)
            }
            _ => failure,
        }
    }
}

/// The open database that a request is about.
pub(super) fn database_of(request: &Request) -> Option<u64> {
    match request {
        Request::Prepare { db, .. }
        | Request::ExecSql { db, .. }
        | Request::QuerySql { db, .. } => Some(*db),
        Request::Exec { db, .. } | Request::Query { db, .. } => Some((*db).into()),
        _ => None,
    }
}
