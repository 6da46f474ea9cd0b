//! The in-memory copy of the users, reloaded whenever their database changes.

use std::sync::Arc;
use std::time::Duration;

use ferrolite_consensus::Index;
use ferrolite_users::schema::{DATABASE, READ};
use ferrolite_users::{Directory, Level};
use ferrolite_wire::{ErrorCode, Value};

use super::authenticate::Refused;
use super::{LoadedUsers, Origin, Users, verification};
use crate::sessions::client_database::{ClientDatabase, Create, OpenOptions};
use crate::sessions::failure::Failure;
use crate::sessions::internal_queries::query;
use crate::sessions::staleness::Staleness;

/// Returns no row for a users database that a client has created without any tables.
pub(super) const HAS_TABLES: &str = "SELECT 1 FROM sqlite_schema WHERE type = 'table' LIMIT 1";
/// Timeout for the users database to become readable.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before a failed reload is retried.
const RETRY_DELAY: Duration = Duration::from_millis(200);

impl Users {
    /// Reloads the users on every change, for as long as the node runs.
    pub(crate) async fn keep(self: Arc<Self>) {
        tokio::join!(self.follow(), self.answer_spares());
    }

    async fn follow(&self) {
        let mut changed = self.handle.store.users_changed.subscribe();
        let (mut status, mut reloads) = (self.handle.status.clone(), self.known.subscribe());
        let mut last_logged = String::new();
        loop {
            if status.wait_for(|status| !status.is_spare).await.is_err() {
                return;
            }
            let last = *changed.borrow_and_update();
            let is_known = {
                let known = reloads.borrow_and_update();
                known.directory.is_some() && known.changed >= last
            };
            if !is_known && let Err(failure) = self.renew().await {
                // Each reason is logged once. `BUSY` is expected while a node catches up.
                let is_expected = failure.code == ErrorCode::BUSY || self.is_spare();
                if last_logged != failure.message && !is_expected {
                    log::warn!(reason = failure.message; "cannot read the cluster's users; keeping the cached ones");
                    last_logged = failure.message;
                }
                tokio::time::sleep(RETRY_DELAY).await;
                continue;
            }
            let woken = tokio::select! {
                woken = changed.changed() => woken,
                woken = reloads.changed() => woken,
            };
            if woken.is_err() {
                return;
            }
        }
    }

    /// Reloads the users now.
    pub(crate) async fn renew(&self) -> Result<(), Failure> {
        let _reading = self.reading.lock().await;
        let changed = *self.handle.store.users_changed.borrow();
        let rows = self.read(changed).await?;
        self.install(rows, changed, self.next_number(), Origin::Files);
        Ok(())
    }

    /// Replaces the users. The caller holds the lock for reloads.
    pub(super) fn install(
        &self,
        rows: Vec<Vec<Value>>,
        changed: Index,
        version: u64,
        origin: Origin,
    ) {
        let mut directory = directory(rows.clone());
        if !verification::IS_SUPPORTED && !directory.is_empty() && !self.has_loaded_users() {
            log::warn!(
                "{}; clients that must log in are refused",
                Refused::Unsupported
            );
        }
        self.known.send_modify(|known| {
            directory.accept_audiences(self.audiences());
            *known = Arc::new(LoadedUsers {
                directory: Some(directory),
                changed,
                rows,
                version,
                origin,
            });
        });
        self.verifier.clear();
    }

    fn audiences(&self) -> Vec<String> {
        self.handle.store.settings.options().jwt_audiences.clone()
    }

    /// Applies the cluster's current audiences to the loaded users.
    pub(crate) fn follow_settings(&self) {
        self.known.send_if_modified(|known| {
            if known.rows.is_empty() {
                return false;
            }
            let (mut directory, rows) = (directory(known.rows.clone()), known.rows.clone());
            directory.accept_audiences(self.audiences());
            let directory = Some(directory);
            *known = Arc::new(LoadedUsers {
                directory,
                rows,
                ..**known
            });
            true
        });
        self.verifier.clear();
    }

    fn has_loaded_users(&self) -> bool {
        let known = self.known.borrow();
        known.directory.as_ref().is_some_and(|it| !it.is_empty())
    }

    /// Reads the users on any node, even without a leader. The result includes the log up to the entry `from`.
    async fn read(&self, from: Index) -> Result<Vec<Vec<Value>>, Failure> {
        let staleness = Some(Staleness::Unlimited);
        let options = OpenOptions::new(DATABASE, Level::Read, staleness, OPEN_TIMEOUT);
        let mut database = match ClientDatabase::open(&self.handle, options, Create::OnWrite).await
        {
            Err(failure) if failure.code == ErrorCode::DQLITE_NOTFOUND => {
                return Ok(Vec::new());
            }
            opened => opened?,
        };
        // If other clients already have the database open, it may not include the latest entries yet.
        let attached = database.session()?.attached.as_ref();
        if let Some(mut progress) = attached.map(|attached| attached.progress()) {
            let arrived = progress.wait_for(|applied| *applied >= from);
            let arrived = tokio::time::timeout(OPEN_TIMEOUT, arrived).await;
            if !matches!(arrived, Ok(Ok(_))) {
                return Err(Failure::new(
                    ErrorCode::BUSY,
                    "the users database was closed",
                ));
            }
        }
        if query(&mut database, HAS_TABLES, Vec::new())
            .await?
            .is_empty()
        {
            return Ok(Vec::new());
        }
        query(&mut database, READ, Vec::new()).await
    }
}

/// Builds the directory from its rows. An invalid row grants nothing.
fn directory(mut rows: Vec<Vec<Value>>) -> Directory {
    let mut directory = Directory::default();
    // Users come first, because permissions are attached to them.
    let is_user = |row: &[Value]| matches!(row, [Value::Text(table), ..] if table == "user");
    rows.sort_by_key(|row| !is_user(row));
    let mut unread = 0;
    for row in rows {
        unread += u32::from(take(&mut directory, row).is_none());
    }
    if unread > 0 {
        log::warn!(rows = unread; "ignoring invalid users, permissions, tokens or keys in the users database");
    }
    directory
}

/// Adds a row to the directory. Returns `None` if it is invalid.
fn take(directory: &mut Directory, row: Vec<Value>) -> Option<()> {
    let [table, name, second, third] = <[Value; 4]>::try_from(row).ok()?;
    let text = |value| match value {
        Value::Text(text) => Some(text),
        _ => None,
    };
    match text(table)?.as_str() {
        "user" => match text(name) {
            Some(name) => directory.add_user(name, text(second)),
            None => {
                directory.note_damage();
                return None;
            }
        },
        "allowed" => {
            let level = Level::of_name(&text(third)?)?;
            directory.allow(&text(name)?, text(second)?, level);
        }
        "token" => {
            let Value::Blob(hash) = second else {
                return None;
            };
            let until = match third {
                Value::Null => None,
                Value::Integer(until) => Some(u64::try_from(until).unwrap_or(0)),
                _ => return None,
            };
            directory.add_token(<[u8; 32]>::try_from(&*hash).ok()?, text(name)?, until);
        }
        _ => {
            if !verification::add_key(directory, &second) {
                directory.note_damage();
                return None;
            }
        }
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn text(text: &str) -> Value {
        Value::Text(text.to_owned())
    }

    /// Invalid rows grant no access, and unreadable users or keys do not turn authentication off.
    #[test]
    fn rows_that_make_no_sense() {
        assert!(directory(Vec::new()).is_empty());
        let blob = |bytes: &'static [u8]| Value::Blob(Bytes::from_static(bytes));
        for (row, is_closed) in [
            ([text("user"), Value::Null, Value::Null, Value::Null], true),
            (
                [text("public_key"), text("k"), blob(&[0; 32]), Value::Null],
                true,
            ),
            (
                [text("public_key"), text("k"), text("k"), Value::Null],
                true,
            ),
            // Their user was removed.
            (
                [text("allowed"), text("eve"), text("*"), text("admin")],
                false,
            ),
            (
                [text("token"), text("eve"), blob(&[1; 32]), Value::Null],
                false,
            ),
            (
                [text("token"), text("eve"), blob(b"short"), Value::Null],
                false,
            ),
        ] {
            let directory = directory(vec![row.to_vec()]);
            assert_eq!(directory.is_empty(), !is_closed, "{row:?}");
            let rights = directory.rights(&ferrolite_users::Principal::Stranger, "shop", 0);
            assert_eq!(rights, ferrolite_users::Rights::default(), "{row:?}");
        }
    }
}
