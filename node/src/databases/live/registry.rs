//! Which databases are open on this node: none, unless it leads.

mod eviction;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use ferrolite_sql::Database;
use parking_lot::{Condvar, Mutex};
use tokio::sync::watch;
use tokio::time::Instant;

pub(crate) use self::eviction::Admission;
use self::eviction::Passes;
use super::LiveDatabase;
use crate::error::Error;

/// Why a database cannot be opened on this node now.
#[derive(Debug)]
pub(crate) enum OpenRefusal {
    /// This node does not lead, or does not serve yet.
    NotLeader,
    /// The engine or the disk said no.
    Failed(ferrolite_sql::Error),
}

/// Tells a client that has released a database whether it was deleted since.
#[derive(Debug)]
pub(crate) struct DeletionWatch(Arc<AtomicBool>);

impl DeletionWatch {
    pub(crate) fn is_deleted(&self) -> bool {
        self.0.load(Ordering::Acquire)
    }
}

/// The references to a database, except those of queued checkpoints. The caller has the registry's lock.
fn references(database: &Arc<LiveDatabase>) -> usize {
    let checkpoints = database.usage.checkpoints.load(Ordering::Relaxed);
    Arc::strong_count(database).saturating_sub(checkpoints)
}

#[derive(Debug, Default)]
struct Open {
    serving: bool,
    /// Databases whose files are being replaced, or removed.
    blocked: BTreeSet<String>,
    /// Those of them that are blocked only until their failed engine is replaced.
    suspended: BTreeSet<String>,
    databases: BTreeMap<String, Arc<LiveDatabase>>,
    /// Since when nobody else has had these.
    idle: BTreeMap<String, Instant>,
    /// There may be a file of these though nothing was ever written in them.
    maybe_blank: BTreeSet<String>,
    deletions: BTreeMap<String, Weak<AtomicBool>>,
    /// The number of `deletions` at which those without a watcher are removed.
    prunes_at: usize,
    passes: Passes,
}

impl Open {
    fn has(&self, database: &Arc<LiveDatabase>) -> bool {
        let known = self.databases.get(&database.name);
        known.is_some_and(|known| Arc::ptr_eq(known, database))
    }
}

/// The open databases of this node: none, unless it leads.
#[derive(Debug, Default)]
pub(crate) struct Registry {
    open: Mutex<Open>,
    /// Signalled when a database is no longer blocked, and after each eviction pass.
    released: Condvar,
    /// Orders the uses of databases, on a follower as well.
    clock: AtomicU64,
    release_requests: watch::Sender<()>,
}

impl Registry {
    /// From now on databases may be opened.
    pub(crate) fn serve(&self) {
        self.open.lock().serving = true;
    }

    /// Closes all databases, and keeps them closed until the next [`serve`](Self::serve). Those who wait
    /// for a commit go on waiting; returns the databases, so that the caller can tell them.
    pub(crate) fn close_all(&self) -> Vec<Arc<LiveDatabase>> {
        let databases = {
            let mut open = self.open.lock();
            open.serving = false;
            open.blocked.clear();
            open.suspended.clear();
            self.released.notify_all();
            open.idle.clear();
            let databases = std::mem::take(&mut open.databases);
            let unchanged = databases.values().filter(|found| found.observable() == 0);
            let names = unchanged.map(|found| found.name.clone());
            open.maybe_blank.extend(names);
            databases
        };
        databases
            .into_values()
            .inspect(|database| database.close())
            .collect()
    }

    /// Closes one database, whose file is replaced, and keeps it closed until it is
    /// [released](Self::release).
    pub(crate) fn block(&self, name: &str) {
        let database = {
            let mut open = self.open.lock();
            open.blocked.insert(name.to_owned());
            open.databases.remove(name)
        };
        if let Some(database) = database {
            database.close();
        }
    }

    /// Closes a database that is about to be deleted, and keeps it closed until it is [released](Self::release). Until it is
    /// [blocked](Self::block) it counts as open: a checkpoint goes no further than to it, because what only its engine had is
    /// still needed if the deletion is never committed.
    pub(crate) fn condemn(&self, name: &str) {
        let database = {
            let mut open = self.open.lock();
            open.blocked.insert(name.to_owned());
            open.databases.get(name).cloned()
        };
        if let Some(database) = database {
            database.delete();
        }
        // A watch that begins after this finds the database closed.
        let watched = self.open.lock().deletions.remove(name);
        if let Some(is_deleted) = watched.and_then(|watched| watched.upgrade()) {
            is_deleted.store(true, Ordering::Release);
        }
    }

    /// Watches for the next deletion of the database `name` by this node.
    pub(crate) fn watch_deletion(&self, name: &str) -> DeletionWatch {
        let mut open = self.open.lock();
        if let Some(shared) = open.deletions.get(name).and_then(Weak::upgrade) {
            return DeletionWatch(shared);
        }
        if open.deletions.len() >= open.prunes_at {
            open.deletions
                .retain(|_, watched| watched.strong_count() > 0);
            open.prunes_at = 2 * open.deletions.len();
        }
        let is_deleted = Arc::default();
        open.deletions
            .insert(name.to_owned(), Arc::downgrade(&is_deleted));
        DeletionWatch(is_deleted)
    }

    /// Closes a database whose engine has failed, and keeps it closed until it is [released](Self::release). It counts as open until
    /// it is [removed](Self::remove_suspended), as with [`condemn`](Self::condemn). Returns false if it is not in use any more.
    pub(crate) fn suspend(&self, database: &Arc<LiveDatabase>) -> bool {
        let mut open = self.open.lock();
        let is_suspended = open.has(database) && open.blocked.insert(database.name.clone());
        if is_suspended {
            open.suspended.insert(database.name.clone());
            drop(open);
            database.close();
        }
        is_suspended
    }

    /// Removes a [suspended](Self::suspend) database. Returns false if something else has removed it.
    pub(crate) fn remove_suspended(&self, database: &Arc<LiveDatabase>) -> bool {
        let mut open = self.open.lock();
        open.has(database) && open.databases.remove(&database.name).is_some()
    }

    /// Blocks while the database `name` is [suspended](Self::suspend), at most for `patience`.
    pub(crate) fn wait_for_reopening(&self, name: &str, patience: Duration) {
        let is_suspended = |open: &mut Open| open.suspended.contains(name);
        self.released
            .wait_while_for(&mut self.open.lock(), is_suspended, patience);
    }

    /// The file of the database is complete again, or gone.
    pub(crate) fn release(&self, name: &str) {
        let mut open = self.open.lock();
        open.blocked.remove(name);
        open.suspended.remove(name);
        self.released.notify_all();
    }

    /// Whether a database is kept closed.
    pub(crate) fn is_blocked(&self, name: &str) -> bool {
        self.open.lock().blocked.contains(name)
    }

    /// The databases that are open.
    pub(crate) fn all(&self) -> Vec<Arc<LiveDatabase>> {
        self.open
            .lock()
            .databases
            .values()
            .map(Arc::clone)
            .collect()
    }

    /// The databases that are open, for a checkpoint that is being queued. They can still be closed until the checkpointer
    /// [drops the references](super::Usage::checkpoint_done).
    pub(crate) fn for_checkpoint(&self) -> Vec<Arc<LiveDatabase>> {
        let open = self.open.lock();
        let queued = open.databases.values().map(|database| {
            database.usage.checkpoints.fetch_add(1, Ordering::Relaxed);
            Arc::clone(database)
        });
        queued.collect()
    }

    /// Whether the database `name` is open.
    pub(crate) fn is_open(&self, name: &str) -> bool {
        self.open.lock().databases.contains_key(name)
    }

    /// Some of the databases that nobody has used for so long.
    pub(crate) fn idle(&self, limit: Duration, count: usize) -> Vec<Arc<LiveDatabase>> {
        let mut open = self.open.lock();
        let Open {
            databases, idle, ..
        } = &mut *open;
        let now = Instant::now();
        let unused = |database: &Arc<LiveDatabase>| references(database) == 1;
        idle.retain(|name, _| databases.get(name).is_some_and(unused));
        let unused = databases.iter().filter(|(_, database)| unused(database));
        let due = unused.filter(|(name, _)| {
            let since = *idle.entry((*name).clone()).or_insert(now);
            now.saturating_duration_since(since) >= limit
        });
        due.take(count)
            .map(|(_, found)| Arc::clone(found))
            .collect()
    }

    /// Closes a database that is [idle](Self::idle) and has all in its file, unless somebody uses it by now; says whether it
    /// did.
    /// `last` is done before anybody can open it again.
    pub(crate) fn close_idle(
        &self,
        database: &Arc<LiveDatabase>,
        last: impl FnOnce() -> Result<(), Error>,
    ) -> Result<bool, Error> {
        let mut open = self.open.lock();
        // The registry's own, and the caller's.
        let is_unused =
            references(database) == 2 && database.needed_from().is_none() && database.is_settled();
        if !is_unused || !open.has(database) || open.blocked.contains(&database.name) {
            return Ok(false);
        }
        open.databases.remove(&database.name);
        open.idle.remove(&database.name);
        database.close();
        last()?;
        Ok(true)
    }

    /// The database `name`, which is open, is to be [gone](Self::if_unused) soon after its last user, unless something is written in
    /// it.
    pub(crate) fn mark_maybe_blank(&self, name: &str) {
        self.open.lock().maybe_blank.insert(name.to_owned());
    }

    /// The databases that may be there without having anything.
    pub(crate) fn maybe_blank(&self) -> Vec<String> {
        self.open.lock().maybe_blank.iter().cloned().collect()
    }

    /// Closes a [doubtful](Self::doubtful) database, and has `remove` look at its file before anybody can open it again. As long as
    /// somebody uses it, it stays, and stays doubtful.
    pub(crate) fn if_unused(
        &self,
        name: &str,
        remove: impl FnOnce() -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut open = self.open.lock();
        let is_in_use = match open.databases.get(name) {
            Some(database) if database.observable() > 0 => {
                open.maybe_blank.remove(name);
                return Ok(());
            }
            Some(database) => Arc::strong_count(database) > 1,
            // Somebody else sees to its file.
            None => open.blocked.contains(name),
        };
        if is_in_use {
            return Ok(());
        }
        open.maybe_blank.remove(name);
        open.idle.remove(name);
        if let Some(database) = open.databases.remove(name) {
            database.close();
        }
        remove()
    }

    /// The database `name`, opened by `open` if it is not open yet. Blocks while another one is opened, and while too many are open.
    pub(crate) fn get_or_open(
        &self,
        name: &str,
        admission: &Admission<'_>,
        open: impl FnOnce() -> Result<Arc<Database>, ferrolite_sql::Error>,
    ) -> Result<Arc<LiveDatabase>, OpenRefusal> {
        let mut registry = self.admit(name, admission);
        if !registry.serving {
            return Err(OpenRefusal::NotLeader);
        }
        if registry.blocked.contains(name) {
            return Err(OpenRefusal::Failed(ferrolite_sql::Error::Busy));
        }
        if let Some(database) = registry.databases.get(name) {
            self.touch(database);
            return Ok(Arc::clone(database));
        }
        let sql = open().map_err(OpenRefusal::Failed)?;
        let database = Arc::new(LiveDatabase::new(name.to_owned(), sql));
        self.touch_new(&database);
        registry
            .databases
            .insert(name.to_owned(), Arc::clone(&database));
        Ok(database)
    }
}
