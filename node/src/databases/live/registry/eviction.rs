//! LRU eviction of open databases, and admission of new ones.
//!
//! The checkpointer [closes](crate::databases::idle) the least recently used databases in batches. An open call that
//! finds the limit exceeded by a whole batch waits for it. Databases that sessions cannot release stay open, and do not
//! keep others from opening.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use parking_lot::MutexGuard;
use tokio::sync::watch;

use super::{LiveDatabase, Open, Registry, references};

/// Maximum wait for an eviction, in case the checkpointer is busy with a long job.
const EVICTION_TIMEOUT: Duration = Duration::from_secs(5);
/// After this many passes in a row that closed nothing, the open databases count as being in use.
const FRUITLESS_PASSES: u32 = 3;
/// Time for sessions to release databases between two such passes.
const RELEASE_PAUSE: Duration = Duration::from_millis(5);

/// The progress of eviction.
#[derive(Debug, Default)]
pub(super) struct Passes {
    is_requested: bool,
    ended: u64,
    fruitless: u32,
}

/// The number of databases that one pass closes beyond the excess, so that their syncs overlap.
fn batch(limit: usize) -> usize {
    (limit / 16).max(1)
}

impl Open {
    /// Whether opening `name` would add a database.
    fn would_add(&self, name: &str) -> bool {
        self.serving && !self.databases.contains_key(name) && !self.blocked.contains(name)
    }
}

/// The conditions under which another database is opened.
pub(crate) struct Admission<'a> {
    pub(crate) limit: usize,
    pub(crate) may_wait: bool,
    /// Whether no descriptor is left for another database.
    pub(crate) is_exhausted: &'a dyn Fn() -> bool,
    /// Requests an eviction pass from the checkpointer. Called without the registry's lock.
    pub(crate) request_pass: &'a dyn Fn(),
}

impl Registry {
    /// Records a use of the database. The clock advances with each database that is opened, which orders them well enough.
    pub(crate) fn touch(&self, database: &LiveDatabase) {
        database.usage.touch(self.clock.load(Ordering::Relaxed));
    }

    /// Records the first use of a database.
    pub(crate) fn touch_new(&self, database: &LiveDatabase) {
        let before = self.clock.fetch_add(2, Ordering::Relaxed);
        database.usage.touch(before + 1);
    }

    /// Changes when the release of databases was [requested](super::super::Usage::request_release).
    pub(crate) fn release_requests(&self) -> watch::Receiver<()> {
        self.release_requests.subscribe()
    }

    pub(crate) fn announce_release_requests(&self) {
        self.release_requests.send_replace(());
    }

    /// Locks the registry once there is capacity for the database `name`, or waiting is useless.
    pub(super) fn admit(&self, name: &str, admission: &Admission<'_>) -> MutexGuard<'_, Open> {
        let deadline = Instant::now() + EVICTION_TIMEOUT;
        let mut open = self.open.lock();
        let arrived = open.passes.ended;
        while open.would_add(name) {
            let count = open.databases.len();
            let is_exhausted = count > 0 && (admission.is_exhausted)();
            let (ended, fruitless) = (open.passes.ended, open.passes.fruitless);
            let left = deadline.saturating_duration_since(Instant::now());
            let is_useless = ended > arrived && fruitless >= FRUITLESS_PASSES;
            let waits = (is_exhausted
                || count >= admission.limit.saturating_add(batch(admission.limit)))
                && admission.may_wait
                && !is_useless
                && !left.is_zero();
            if (waits || count > admission.limit) && !is_useless && !open.passes.is_requested {
                open.passes.is_requested = true;
                drop(open);
                if waits && ended > arrived && fruitless > 0 {
                    std::thread::sleep(RELEASE_PAUSE);
                }
                (admission.request_pass)();
                open = self.open.lock();
            }
            if !waits {
                break;
            }
            let is_pending = |open: &mut Open| open.passes.ended == ended && open.would_add(name);
            self.released.wait_while_for(&mut open, is_pending, left);
        }
        open
    }

    /// The number of open databases.
    pub(crate) fn count(&self) -> usize {
        self.open.lock().databases.len()
    }

    /// The unused databases to close so that fewer than `limit` stay open, least recently used first. With `asks_sessions`, the
    /// release of those that sessions hold is requested instead.
    pub(crate) fn surplus(&self, limit: usize, asks_sessions: bool) -> Vec<Arc<LiveDatabase>> {
        let open = self.open.lock();
        if open.databases.len() <= limit {
            return Vec::new();
        }
        let mut excess = open.databases.len() - limit.saturating_sub(batch(limit) - 1);
        let mut by_age: Vec<_> = open.databases.values().collect();
        by_age.sort_by_cached_key(|database| database.usage.last());
        // The most recent ones stay, even if sessions hold all others.
        by_age.truncate(by_age.len() - limit / 4);
        let (mut unused, mut has_asked) = (Vec::new(), false);
        for database in by_age {
            if excess == 0 {
                break;
            }
            if open.blocked.contains(&database.name) {
                continue;
            }
            if references(database) == 1 {
                unused.push(Arc::clone(database));
                excess -= 1;
            } else if asks_sessions && database.usage.request_release() {
                has_asked = true;
                excess -= 1;
            }
        }
        drop(open);
        if has_asked {
            self.announce_release_requests();
        }
        unused
    }

    /// Ends a pass, which has closed this many databases.
    pub(crate) fn pass_ended(&self, closed: usize) {
        let passes = &mut self.open.lock().passes;
        passes.is_requested = false;
        passes.ended += 1;
        passes.fruitless = match closed {
            0 => passes.fruitless.saturating_add(1),
            _ => 0,
        };
        self.released.notify_all();
    }
}
