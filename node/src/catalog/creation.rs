//! Creates a database, either empty or as a copy. Of several requests for one name, only one succeeds.

use std::sync::Arc;
use std::time::Duration;

use ferrolite_users::Level;
use ferrolite_users::schema::is_internal;
use ferrolite_wire::{ErrorCode, Value};
use tokio::time::Instant;

use crate::replica::handle::Handle;
use crate::sessions::client_database::{ClientDatabase, OpenOptions, wait_until_serving};
use crate::sessions::export::{Export, PageSink, Pages, run_blocking};
use crate::sessions::failure::Failure;
use crate::sessions::import::{FileInfo, Import};
use crate::sessions::internal_queries::query;
use crate::sessions::waiting::{retry_opening, retry_while_busy};

/// A database without any change counts as absent. This leaves no table, but a free page.
const FIRST_CHANGE: &str =
    "CREATE TABLE ferrolite_created(a); DROP TABLE ferrolite_created; COMMIT";

/// Creates an empty database.
pub(crate) async fn create(
    handle: &Handle,
    name: &str,
    busy_timeout: Duration,
) -> Result<(), Failure> {
    check_new_name(name)?;
    wait_until_serving(handle, busy_timeout).await?;
    let open = || async move {
        let (handle, name) = (handle.clone(), name.to_owned());
        Ok(run_blocking(move || handle.open_or_create(&name, true)).await??)
    };
    // A session finds the database for as long as it is open.
    let _open = retry_while_busy(Instant::now() + busy_timeout, || {
        retry_opening(handle, open)
    })
    .await?;
    handle.registry.mark_maybe_blank(name);
    let options = OpenOptions::new(name, Level::Write, None, busy_timeout);
    let mut session = ClientDatabase::lazy(handle, options);
    session.exec_text("BEGIN IMMEDIATE", Vec::new()).await?;
    for (pragma, blank) in [("PRAGMA page_count", 1), ("PRAGMA schema_version", 0)] {
        if query(&mut session, pragma, Vec::new()).await? != [[Value::Integer(blank)]] {
            let message = format!("a database named {name} already exists; choose another name");
            return Err(Failure::new(ErrorCode::CONSTRAINT, message));
        }
    }
    session.exec_text(FIRST_CHANGE, Vec::new()).await.map(drop)
}

/// A request to copy a database.
pub(crate) struct Copying<'a> {
    pub(crate) from: &'a str,
    pub(crate) to: &'a str,
    pub(crate) replaces: bool,
    pub(crate) user: Option<Arc<str>>,
}

/// Imports a snapshot of another database.
pub(crate) async fn copy(
    handle: &Handle,
    copying: Copying<'_>,
    busy_timeout: Duration,
) -> Result<(), Failure> {
    let Copying {
        from,
        to,
        replaces,
        user,
    } = copying;
    check_new_name(to)?;
    if is_internal(from) {
        return Err(Failure::misuse(format!(
            "{from} is a system database and cannot be copied"
        )));
    }
    if from == to {
        return Err(Failure::misuse(format!(
            "cannot copy {from} to itself; choose another name"
        )));
    }
    wait_until_serving(handle, busy_timeout).await?;
    let export = Export::newest(handle, from, busy_timeout).await?;
    let page_size = u64::from(handle.store.page_size);
    let pages = export.len_bytes() / page_size;
    let file = FileInfo {
        page_size,
        pages,
        replaces,
    };
    let mut import = Import::begin(handle, to, file, busy_timeout).await?;
    export.send(&mut import).await?;
    import.commit(user).await
}

impl PageSink for Import {
    async fn take(&mut self, pages: Pages) -> Result<(), Failure> {
        Import::take(self, pages.first.into(), &pages.content).await
    }

    fn is_external(&self) -> bool {
        false
    }
}

fn check_new_name(name: &str) -> Result<(), Failure> {
    super::check_name(name)?;
    let reason = match name {
        _ if is_internal(name) => "that name is reserved for a system database",
        // Clients append their parameters to a name after a question mark.
        _ if name.contains(['*', '?']) => "a name is not a pattern, and cannot contain * or ?",
        _ => return Ok(()),
    };
    Err(Failure::misuse(format!(
        "cannot create the database {name:?}: {reason}"
    )))
}
