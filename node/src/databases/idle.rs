//! Closes databases on the leader: those that have been unused for a while, and the least recently used when
//! [too many](crate::storage::capacity) are open.
//!
//! The engine writes all that it has into the file first, because an engine is opened on complete files only. Whether a database is
//! in use needs no book-keeping: its users have references to it, and new ones come from the [`Registry`] alone, whose lock is held
//! while a database is closed.
//!
//! The file of a database in which nothing was ever written, for example because of a misspelt name, is removed with it. After a
//! refused import, or when this node no longer leads, that happens without delay.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use crate::databases::live::{LiveDatabase, Registry};
use crate::error::Error;
use crate::storage::store::Store;

/// Between two checks.
const PAUSE: Duration = Duration::from_secs(1);
/// Maximum databases that are closed for their age in one step: the thread has other work, too.
const AT_ONCE: usize = 64;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Idle {
    registry: Arc<Registry>,
    limit: Duration,
    due: Instant,
}

impl Idle {
    /// Closes what is idle for `limit`.
    pub(crate) fn new(registry: Arc<Registry>, limit: Duration) -> Self {
        Self {
            registry,
            limit,
            due: Instant::now() + PAUSE,
        }
    }

    /// How long until the next check.
    pub(crate) fn due_in(&self) -> Duration {
        self.due.saturating_duration_since(Instant::now())
    }

    /// Closes some databases. The caller is the thread that writes to the files.
    pub(crate) fn step(&mut self, store: &Store) {
        self.due = Instant::now() + PAUSE;
        self.remove_blank(store);
        self.close(store, self.registry.idle(self.limit, AT_ONCE));
        self.evict(store);
    }

    /// Closes the least recently used databases if too many are open, or if their descriptors are needed.
    pub(crate) fn evict(&self, store: &Store) {
        let capacity = &store.capacity;
        let mut closed = self.close(store, self.registry.surplus(capacity.engines(), true));
        let is_tight = capacity.is_tight();
        if is_tight {
            let limit = self.registry.count() * 3 / 4;
            closed += self.close(store, self.registry.surplus(limit, capacity.is_exhausted()));
        }
        store.files.close_unused(is_tight);
        self.registry.pass_ended(closed);
    }

    /// Closes those of these databases that are still unused once their files are complete. Returns how many.
    fn close(&self, store: &Store, mut databases: Vec<Arc<LiveDatabase>>) -> usize {
        databases.retain(|database| database.is_settled());
        let written = write_all(store, &databases).unwrap_or_else(|error| {
            log::warn!(error:%; "unused databases stay open because a checkpoint cannot begin");
            Vec::new()
        });
        let mut count = 0;
        for (database, written) in databases.iter().zip(written) {
            let remove_if_blank = || match database.observable() {
                0 => store.remove_if_blank(&database.name),
                _ => Ok(()),
            };
            match written.and_then(|()| self.registry.close_idle(database, remove_if_blank)) {
                Ok(true) => {
                    count += 1;
                    log::debug!(database = database.name; "closed an unused database");
                }
                Ok(false) => {}
                // Leadership was lost meanwhile.
                Err(_) if database.sql.is_closed() => {}
                Err(error) => {
                    log::warn!(database = database.name, error:%; "an unused database stays open");
                }
            }
        }
        count
    }

    /// Removes the files of databases in which nothing was ever written, of those that are [doubtful](Registry::doubtful) and
    /// unused.
    pub(crate) fn remove_blank(&self, store: &Store) {
        for name in self.registry.maybe_blank() {
            let removed = self
                .registry
                .if_unused(&name, || store.remove_if_blank(&name));
            if let Err(error) = removed {
                log::warn!(database = name, error:%; "the file of a database without content stays");
            }
        }
    }
}

/// Has the engines write what is committed into their files, as far as that is possible now. Returns one result for each.
fn write_all(
    store: &Store,
    databases: &[Arc<LiveDatabase>],
) -> Result<Vec<Result<(), Error>>, Error> {
    let plan = databases.iter().map(|database| {
        let unwritten = database.needed_from().map(|_| database.committed_through());
        (database, unwritten)
    });
    let plan: Vec<_> = plan.collect();
    let newest = plan.iter().filter_map(|(_, it)| Some(it.as_ref()?.index));
    let may_write = match newest.max() {
        Some(newest) => store.begin(newest)?,
        None => false,
    };
    if !may_write {
        return Ok(plan.iter().map(|_| Ok(())).collect());
    }
    Ok(store.databases.in_parallel(plan, |(database, unwritten)| {
        if let Some(committed) = unwritten {
            database.checkpoint(committed.frame)?;
        }
        Ok(())
    }))
}

#[cfg(test)]
mod tests;
