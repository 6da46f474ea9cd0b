//! Stores the size limit and the write block of a database. Its [view of the log](ferrolite_wal::view::Quota) enforces them.

use std::time::Duration;

use ferrolite_consensus::Configuration;
use ferrolite_users::schema::is_internal;
use ferrolite_wire::Value;

use crate::replica::handle::Handle;
use crate::sessions::client_database::{require_database, wait_until_serving};
use crate::sessions::deletion::LIMITS;
use crate::sessions::export::run_blocking;
use crate::sessions::failure::Failure;

pub(crate) const CREATE_LIMITS: &str = "CREATE TABLE IF NOT EXISTS limits (database TEXT NOT NULL PRIMARY KEY, max_bytes INTEGER NOT NULL, read_only INTEGER NOT NULL)";
const STORE: &str = "INSERT OR IGNORE INTO limits VALUES (?, 0, 0); \
    UPDATE limits SET max_bytes = coalesce(?, max_bytes), read_only = coalesce(?, read_only) WHERE database = ?";

/// A change of limits. `None` keeps a value.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Change {
    /// 0 removes the limit.
    pub(crate) max_bytes: Option<u64>,
    pub(crate) is_read_only: Option<bool>,
}

/// Changes the limits of an existing database. They apply to every commit that follows the return.
pub(crate) async fn set(
    handle: &Handle,
    name: &str,
    change: Change,
    busy_timeout: Duration,
) -> Result<(), Failure> {
    if is_internal(name) {
        return Err(Failure::misuse(format!(
            "{name} is a system database and cannot be limited"
        )));
    }
    wait_until_serving(handle, busy_timeout).await?;
    let version = handle.with_status(|it| {
        it.configuration
            .as_ref()
            .map(Configuration::cluster_version)
    });
    if version <= Some(Configuration::FIRST_CLUSTER_VERSION) {
        return Err(Failure::misuse(
            "the cluster enforces limits once all members are upgraded; see `ferrolite status`",
        ));
    }
    require_database(handle, name).await?;
    // A stored limit must take effect even if the caller is cancelled.
    let (handle, name) = (handle.clone(), name.to_owned());
    let task = tokio::spawn(store(handle, name, change));
    task.await.map_err(|_| Failure::engine_failed())?
}

async fn store(handle: Handle, name: String, change: Change) -> Result<(), Failure> {
    let max_bytes = change
        .max_bytes
        .map(|it| i64::try_from(it).unwrap_or(i64::MAX));
    let values = vec![
        Value::from(name.as_str()),
        max_bytes.map_or(Value::Null, Value::Integer),
        change
            .is_read_only
            .map_or(Value::Null, |it| Value::Integer(it.into())),
        Value::from(name.as_str()),
    ];
    let script = format!("BEGIN IMMEDIATE; {CREATE_LIMITS}; {STORE}; COMMIT");
    LIMITS.open(&handle).exec_text(&script, values).await?;
    // A concurrent deletion may have ended the limits just before, and the next database of that name would inherit these.
    let is_being_deleted = handle.store.deleting.borrow().contains(&name);
    let exists = match is_being_deleted {
        true => Err(Failure::no_database(&name)),
        false => require_database(&handle, &name).await,
    };
    if exists
        .as_ref()
        .is_err_and(|it| it.code == ferrolite_wire::ErrorCode::DQLITE_NOTFOUND)
    {
        LIMITS.end(&handle, &name).await?;
    }
    exists?;
    Ok(run_blocking(move || handle.reload_quotas(Some(&name))).await??)
}
