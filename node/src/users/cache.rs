//! Keeps the in-memory users current. A reload takes a snapshot of their database, and applies the rows that differ from the
//! [previous one](super::pages).
//!
//! The replica collects the numbers of the written pages. Those that a reload takes cover its snapshot, but may also belong to later
//! commits, so the next reload compares them again. Whatever else changes a database closes its engine first: an import, a snapshot of
//! the cluster, a repair or a change of the leader. All pages are compared after that.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ferrolite_consensus::Index;
use ferrolite_users::schema::DATABASE;
use ferrolite_users::{Directory, Level};
use ferrolite_wire::ErrorCode;
use tokio::time::timeout;

use super::authenticate::Refused;
use super::pages::Pages;
use super::rows::Change;
use super::{LoadedUsers, Origin, Users, verification};
use crate::databases::live::LiveDatabase;
use crate::sessions::client_database::{ClientDatabase, Create, OpenOptions};
use crate::sessions::export::run_blocking;
use crate::sessions::failure::Failure;
use crate::sessions::staleness::Staleness;

/// How long a leader waits for its own disk, which a quorum may have overtaken, before it compares all pages instead.
const APPLY_TIMEOUT: Duration = Duration::from_millis(50);
/// Timeout for the users database to become readable.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// Delay before a failed reload is retried.
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// What one reload passes on to the next.
#[derive(Debug, Default)]
pub(super) struct Previous {
    pages: Pages,
    /// The version of the users that these pages hold.
    version: u64,
    engine: Weak<LiveDatabase>,
    /// The written pages that it took, if they were known.
    written: Option<Vec<u32>>,
}

/// A new version of the users.
pub(super) struct Update {
    /// The version to which the changes apply, or `None` if they are all rows.
    pub(super) base: Option<u64>,
    pub(super) changes: Vec<Change>,
    pub(super) version: u64,
    /// The last log entry that has changed the users.
    pub(super) changed: Index,
    pub(super) origin: Origin,
}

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
        let mut previous = self.reading.lock().await;
        let changed = *self.handle.store.users_changed.borrow();
        let (next, base, changes) = match self.open(changed).await {
            Err(failure) if failure.code == ErrorCode::DQLITE_NOTFOUND => Default::default(),
            opened => self.compare(&mut opened?, &mut previous).await?,
        };
        let version = base
            .filter(|_| changes.is_empty())
            .unwrap_or_else(|| self.next_number());
        let origin = Origin::Files;
        match self.install(Update {
            base,
            changes,
            version,
            changed,
            origin,
        }) {
            true => *previous = Some(Previous { version, ..next }),
            false => return Err(Failure::new(ErrorCode::BUSY, "the users were discarded")),
        }
        Ok(())
    }

    /// Opens the users database on any node, even without a leader. It includes the log up to the entry `from`.
    async fn open(&self, from: Index) -> Result<ClientDatabase, Failure> {
        let staleness = Some(Staleness::Unlimited);
        let options = OpenOptions::new(DATABASE, Level::Read, staleness, OPEN_TIMEOUT);
        let mut database = ClientDatabase::open(&self.handle, options, Create::OnWrite).await?;
        // If other clients already have the database open, it may not include the latest entries yet.
        let attached = database.session()?.attached.as_ref();
        if let Some(mut progress) = attached.map(|attached| attached.progress()) {
            let arrived =
                timeout(OPEN_TIMEOUT, progress.wait_for(|applied| *applied >= from)).await;
            if !matches!(arrived, Ok(Ok(_))) {
                return Err(Failure::new(
                    ErrorCode::BUSY,
                    "the users database was closed",
                ));
            }
        }
        Ok(database)
    }

    /// Returns the changes since the previous reload, and their [base](Update::base).
    async fn compare(
        &self,
        opened: &mut ClientDatabase,
        previous: &mut Option<Previous>,
    ) -> Result<(Previous, Option<u64>, Vec<Change>), Failure> {
        let session = opened.session()?;
        let (database, leads) = (Arc::clone(&session.database), session.attached.is_none());
        let (engine, copied) = (Arc::downgrade(&database), Arc::clone(&database));
        let snapshot = run_blocking(move || copied.sql.copy()).await??;
        // A follower's engine gets only applied entries. A leader's may have transactions that are lost later.
        let mut is_applied = true;
        if leads {
            database.commits.wait(database.observable()).await?;
            let committed = self.handle.store.committed.load(Ordering::Relaxed);
            let mut applied = self.handle.journal.progress();
            let applied = timeout(APPLY_TIMEOUT, applied.wait_for(|it| *it >= committed)).await;
            is_applied = matches!(applied, Ok(Ok(_)));
        }
        let written = self.handle.journal.users.take();
        let previous = previous
            .take()
            .filter(|it| self.known.borrow().is_at(it.version));
        let earlier = previous
            .as_ref()
            .filter(|it| is_applied && it.engine.ptr_eq(&engine));
        let suspects =
            earlier.and_then(|it| Some([&it.written.as_ref()?[..], written.as_ref()?].concat()));
        let page_bytes = self.handle.store.page_size as usize;
        let read = move || {
            let advanced = previous.and_then(|it| {
                Some((
                    Some(it.version),
                    it.pages.advance(&snapshot, page_bytes, suspects).ok()?,
                ))
            });
            let all = || {
                Pages::default()
                    .advance(&snapshot, page_bytes, None)
                    .map(|it| (None, it))
            };
            advanced.map_or_else(all, Ok)
        };
        let (base, (pages, changes)) = run_blocking(read).await?.map_err(|error| match database
            .sql
            .is_closed()
        {
            true => Failure::new(ErrorCode::BUSY, "the users database was closed"),
            false => error.into(),
        })?;
        Ok((
            Previous {
                pages,
                version: 0,
                engine,
                written,
            },
            base,
            changes,
        ))
    }

    /// Applies an update, unless the users do not have its base. The caller holds the lock for reloads.
    pub(super) fn install(&self, update: Update) -> bool {
        let Update {
            base,
            changes,
            version,
            changed,
            origin,
        } = update;
        let had_users = self.has_loaded_users();
        let mut is_installed = true;
        if let Some(base) = base {
            self.known.send_if_modified(|known| {
                is_installed = known.is_at(base);
                let Some(directory) = known.directory.as_mut().filter(|_| is_installed) else {
                    return false;
                };
                known.rows.apply(directory, Some(base), changes);
                let is_new = (known.version, known.changed) != (version, changed);
                (known.version, known.changed, known.origin) = (version, changed, origin);
                is_new
            });
        } else {
            // Requests use the previous users until these are complete.
            let mut other = LoadedUsers {
                version,
                changed,
                origin,
                ..LoadedUsers::default()
            };
            let mut directory = Directory::default();
            other.rows.apply(&mut directory, None, changes);
            self.known.send_modify(|known| {
                directory.accept_audiences(self.audiences());
                other.directory = Some(directory);
                std::mem::swap(known, &mut other);
            });
        }
        if !verification::IS_SUPPORTED && !had_users && self.has_loaded_users() {
            log::warn!(
                "{}; clients that must log in are refused",
                Refused::Unsupported
            );
        }
        is_installed
    }

    fn audiences(&self) -> Vec<String> {
        self.handle.store.settings.options().jwt_audiences.clone()
    }

    /// Applies the cluster's current audiences to the loaded users.
    pub(crate) fn follow_settings(&self) {
        // They concern only later logins.
        self.known.send_if_modified(|known| {
            known
                .directory
                .iter_mut()
                .for_each(|it| it.accept_audiences(self.audiences()));
            false
        });
        self.verifier.clear();
    }

    fn has_loaded_users(&self) -> bool {
        self.known.borrow().has_users() == Some(true)
    }
}
