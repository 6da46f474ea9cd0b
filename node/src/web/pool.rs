//! The pool of idle HTTP sessions.
//!
//! Opening a session costs more than a small statement, and a reused session has its statements compiled already. A
//! session without state is therefore kept for the next client of its database. It is closed early if the node needs to close
//! its database.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ferrolite_http::Permit;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::session::LastColumns;
use crate::scheduling::erased::boxed;
use crate::sessions::client_database::ClientDatabase;
use crate::sessions::interrupts::{Interrupts, Observer};

/// Maximum number of idle sessions.
const MAX_IDLE: usize = 256;
/// How long an idle session is kept.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A session and the flags that interrupt its statements.
pub(super) struct PooledSession {
    pub(super) database: ClientDatabase,
    pub(super) interrupts: Arc<Interrupts>,
    /// The permit of its current or last client.
    pub(super) permit: Permit,
    pub(super) last_columns: LastColumns,
}

/// See the [module](self).
#[derive(Default)]
pub(super) struct Pool {
    waiting: Mutex<Waiting>,
    /// The server's function that warns forwarding nodes.
    pub(super) notice: OnceLock<Box<dyn Fn() + Send + Sync>>,
}

impl Observer for Pool {
    fn note_large_allocation(&self) {
        if let Some(notice) = self.notice.get() {
            notice();
        }
    }
}

#[derive(Default)]
struct Waiting {
    /// Oldest first.
    sessions: Vec<(Instant, PooledSession)>,
    /// Whether the task that evicts idle sessions is running.
    is_watched: bool,
}

impl Pool {
    /// Takes a session on the database `name`.
    pub(super) fn take(&self, name: &str) -> Option<PooledSession> {
        let mut waiting = self.waiting.lock();
        let mut sessions = waiting.sessions.iter();
        let found = sessions.rposition(|(_, kept)| kept.database.name == name)?;
        let (_, kept) = waiting.sessions.remove(found);
        drop(waiting);
        // The database may have been closed or deleted meanwhile.
        kept.database.is_usable().then_some(kept)
    }

    /// Keeps a session, unless the pool is full.
    pub(super) fn keep(self: &Arc<Self>, kept: PooledSession) {
        let mut waiting = self.waiting.lock();
        if waiting.sessions.len() >= MAX_IDLE {
            drop(waiting);
            drop(kept);
            return;
        }
        let registry = &kept.database.handle.registry;
        let requests = (!waiting.is_watched).then(|| registry.release_requests());
        waiting.sessions.push((Instant::now(), kept));
        if let Some(mut requests) = requests
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            waiting.is_watched = true;
            let pool = Arc::downgrade(self);
            runtime.spawn(boxed(async move {
                loop {
                    tokio::select! {
                        () = tokio::time::sleep(IDLE_TIMEOUT / 2) => {}
                        Ok(()) = requests.changed() => {}
                    }
                    let pool = pool.upgrade();
                    if pool.is_none_or(|pool| pool.evict()) {
                        return;
                    }
                }
            }));
        }
    }

    /// Closes the sessions that have waited for too long, or whose database is to be closed. Returns whether none is left.
    fn evict(&self) -> bool {
        let mut waiting = self.waiting.lock();
        let is_due = |(since, kept): &mut (Instant, PooledSession)| {
            since.elapsed() >= IDLE_TIMEOUT || kept.database.should_release()
        };
        let old: Vec<_> = waiting.sessions.extract_if(.., is_due).collect();
        let is_empty = waiting.sessions.is_empty();
        waiting.is_watched = !is_empty;
        drop(waiting);
        // Closing sessions can be slow, so it happens outside the lock.
        drop(old);
        is_empty
    }
}
