//! The databases of the node that leads, and what its clients wait for.
//!
//! A [`LiveDatabase`] is an open engine together with two counters that carry the promise of the whole
//! product:
//!
//! - [`observable`](LiveDatabase::observable): how many transactions the engine has committed, so that
//!   others can read them;
//! - [`CommitWatermark`]: how many of those a quorum holds.
//!
//! The engine runs ahead: a transaction that is submitted is visible to the next statement at once. But no
//! answer leaves the node before everything that it *produced or could have observed* is committed. So every
//! answer, of a write or a read, of a success or a failure, waits until the line has reached the value that
//! the first had when the statement was done. When the node no longer leads, the [`Registry`] closes every
//! database, and all who wait learn that the outcome is unknown.

mod commit_watermark;
mod registry;
mod usage;
mod write_predictor;

use std::any::Any;
use std::collections::VecDeque;
use std::fmt;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use ferrolite_sql::{Database, Waiter, WriteLock};
use parking_lot::Mutex;
use tokio::sync::Notify;

pub(crate) use self::commit_watermark::{CommitWatermark, Lost};
pub(crate) use self::registry::{Admission, DeletionWatch, OpenRefusal, Registry};
pub(crate) use self::usage::Usage;
pub(crate) use self::write_predictor::{Opening, WritePredictor};

/// A committed transaction whose pages are not all in the database file.
#[derive(Debug, Clone, Copy)]
struct Pending {
    last_frame: u64,
    first_index: u64,
    /// Pages that the database has after it.
    pages: u32,
}

/// How far the engine's frames are committed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Committed {
    /// The last frame of the last transaction.
    pub(crate) frame: u64,
    /// The log entry that commits it.
    pub(crate) index: u64,
}

#[derive(Debug, Default)]
struct Unwritten {
    committed: Committed,
    pending: VecDeque<Pending>,
}

/// A value of a room above this one, which exists for as long as the database is open.
#[derive(Default)]
struct Extension(OnceLock<Arc<dyn Any + Send + Sync>>);

impl fmt::Debug for Extension {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Companion")
    }
}

/// A database that is open on the leader; see the [module](self).
#[derive(Debug)]
pub(crate) struct LiveDatabase {
    pub(crate) name: String,
    pub(crate) sql: Arc<Database>,
    pub(crate) commits: CommitWatermark,
    pages: AtomicU64,
    /// Runs of entries that are committed, and whose pages the log view is yet to be told the places of.
    unbound: AtomicU64,
    unwritten: Mutex<Unwritten>,
    /// Snapshots from before this was counted up are given up.
    snapshots: AtomicU64,
    /// Tells those whose snapshots are given up.
    snapshots_revoked: Notify,
    /// Tells those who wait for the end of the database.
    closing: Notify,
    /// Tells those who wait for somebody to want the write lock.
    joining: Notify,
    /// It was closed because it is deleted.
    is_deleted: AtomicBool,
    /// See [`companion`](Self::companion).
    extension: Extension,
    /// Which transactions write after they have read.
    pub(crate) write_predictor: WritePredictor,
    pub(crate) usage: Usage,
}

impl LiveDatabase {
    pub(crate) fn new(name: String, sql: Arc<Database>) -> Self {
        Self {
            name,
            sql,
            commits: CommitWatermark::default(),
            pages: AtomicU64::new(0),
            unbound: AtomicU64::new(0),
            unwritten: Mutex::default(),
            snapshots: AtomicU64::new(0),
            snapshots_revoked: Notify::new(),
            closing: Notify::new(),
            joining: Notify::new(),
            is_deleted: AtomicBool::new(false),
            extension: Extension::default(),
            write_predictor: WritePredictor::default(),
            usage: Usage::default(),
        }
    }

    /// What the sessions of this database have in common, made when it is first asked for. `None` if it was made as another
    /// type.
    pub(crate) fn extension<T: Any + Default + Send + Sync>(&self) -> Option<Arc<T>> {
        let extension = self.extension.0.get_or_init(|| Arc::new(T::default()));
        Arc::clone(extension).downcast().ok()
    }

    /// The number of the last transaction that a statement which ends now can have observed.
    pub(crate) fn observable(&self) -> u64 {
        self.sql.view().commits()
    }

    /// Says that transaction `number`, which ends with the frame and the log entry of `last` and begins in log entry
    /// `first_index`, is committed.
    pub(crate) fn committed(&self, number: u64, last: Committed, first_index: u64, pages: u32) {
        self.pages.store(u64::from(pages), Ordering::Release);
        {
            let mut unwritten = self.unwritten.lock();
            debug_assert!(
                number <= self.observable() && last.frame > unwritten.committed.frame,
                "transaction {number} was committed before its time"
            );
            unwritten.committed = last;
            unwritten.pending.push_back(Pending {
                last_frame: last.frame,
                first_index,
                pages,
            });
        }
        self.commits.advance(number);
    }

    /// How far the frames are committed now.
    pub(crate) fn committed_through(&self) -> Committed {
        self.unwritten.lock().committed
    }

    /// Pages of the database after the last committed transaction; 0 if there was none since it was opened.
    pub(crate) fn pages(&self) -> u64 {
        self.pages.load(Ordering::Acquire)
    }

    /// Whether every transaction that was submitted is committed.
    pub(crate) fn is_settled(&self) -> bool {
        self.commits.is_reached(self.observable())
    }

    /// Says that entries are committed whose pages the log view will be [told](Self::bound) the places of.
    pub(crate) fn binding(&self) {
        self.unbound.fetch_add(1, Ordering::AcqRel);
    }

    /// Says that the log view knows the places of their pages.
    pub(crate) fn bound(&self) {
        self.unbound.fetch_sub(1, Ordering::AcqRel);
    }

    /// Whether the log view knows the places of all committed pages. Before that it may not start over: places that it is
    /// told of old frames would be taken for those of new ones.
    pub(crate) fn is_bound(&self) -> bool {
        self.unbound.load(Ordering::Acquire) == 0
    }

    /// Copies frames up to `frame`, all of them committed, into the database file. Returns the first log index that is
    /// still needed because its pages are not all there, if there is one.
    pub(crate) fn checkpoint(&self, frame: u64) -> Result<Option<u64>, ferrolite_sql::Error> {
        let done = self.sql.checkpoint(frame)?;
        let (last, needed) = {
            let pending = &mut self.unwritten.lock().pending;
            let mut last = None;
            while let Some(written) = pending.pop_front_if(|pending| pending.last_frame <= done) {
                last = Some(written);
            }
            (last, pending.front().map(|pending| pending.first_index))
        };
        debug_assert!(
            needed.is_none_or(|needed| {
                let oldest = self.sql.view().oldest_needed_index();
                oldest.is_none_or(|oldest| needed <= oldest)
            }),
            "the log view needs entries from before {needed:?}"
        );
        // After a VACUUM the file is longer than the database, and the engine leaves it so.
        if let Some(last) = last.filter(|last| last.last_frame == done) {
            self.sql.shrink_file(last.pages)?;
        }
        Ok(needed)
    }

    /// The first log index that is needed because its pages are not all in the database file, as of the last checkpoint.
    pub(crate) fn needed_from(&self) -> Option<u64> {
        let pending = &self.unwritten.lock().pending;
        pending.front().map(|pending| pending.first_index)
    }

    /// Starts the log view over, if nobody reads from it. The caller has the write lock, and
    /// everything is [settled](Self::is_settled) and [bound](Self::is_bound).
    pub(crate) fn start_over(
        &self,
        lock: &ferrolite_sql::WriteLock,
    ) -> Result<bool, ferrolite_sql::Error> {
        debug_assert!(
            self.is_settled(),
            "transactions of {} are on their way to a quorum",
            self.name
        );
        let over = self.sql.start_over(lock)?;
        if over {
            let mut unwritten = self.unwritten.lock();
            unwritten.pending.clear();
            unwritten.committed.frame = 0;
        }
        Ok(over)
    }

    /// Which snapshots are kept: a session notes the number before it takes one, and gives its snapshot up once
    /// there is another number.
    pub(crate) fn snapshots(&self) -> u64 {
        self.snapshots.load(Ordering::Acquire)
    }

    /// Has all readers give their snapshots up, so that the log can let go of what they keep.
    pub(crate) fn revoke_snapshots(&self) {
        self.snapshots.fetch_add(1, Ordering::AcqRel);
        self.snapshots_revoked.notify_waiters();
    }

    /// Is told when snapshots are [given up](Self::give_up_snapshots) the next time.
    pub(crate) fn snapshots_revoked(&self) -> tokio::sync::futures::Notified<'_> {
        self.snapshots_revoked.notified()
    }

    /// Closes the database under its sessions. Those who wait for a commit still learn of it.
    pub(crate) fn close(&self) {
        self.sql.close();
        self.closing.notify_waiters();
    }

    /// Stands in line for the write lock; `ahead` of those who have not read yet.
    pub(crate) fn join(
        &self,
        ahead: bool,
        grant: impl FnOnce(WriteLock) + Send + 'static,
    ) -> Waiter {
        let line = self.sql.write_queue();
        let waiter = if ahead {
            line.join_ahead(grant)
        } else {
            line.join(grant)
        };
        self.joining.notify_waiters();
        waiter
    }

    /// Waits until somebody stands in line for the write lock.
    pub(crate) async fn wanted(&self) {
        loop {
            let mut joining = pin!(self.joining.notified());
            joining.as_mut().enable();
            if self.sql.write_queue().waiting() > 0 {
                return;
            }
            joining.await;
        }
    }

    /// [Closes](Self::close) the database because it is deleted.
    pub(crate) fn delete(&self) {
        self.is_deleted.store(true, Ordering::Release);
        self.close();
    }

    /// Whether the database was closed because it is deleted.
    pub(crate) fn is_deleted(&self) -> bool {
        self.is_deleted.load(Ordering::Acquire)
    }

    /// Waits until the database is closed.
    pub(crate) async fn closed(&self) {
        let mut closing = pin!(self.closing.notified());
        // From here on it is told.
        closing.as_mut().enable();
        if !self.sql.is_closed() {
            closing.await;
        }
    }
}
