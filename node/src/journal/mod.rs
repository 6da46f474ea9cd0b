//! The change journal: the row-level changes of the databases that have capture enabled.
//!
//! All nodes have the same log, so each derives the changes of a transaction independently, by comparing the pages
//! before and after it ([`pages`]). The result is stored for the retention period and read by
//! [change feeds](crate::changes). A position is the same on all nodes.
//!
//! ```text
//!           applied, and a subscriber waits ──┐
//!  log ──► pages before and after ──► rows ──┴─► changes/N ──► subscribers
//!              └── before a checkpoint may overwrite them
//! ```
//!
//! - **Invariant.** A database file holds no page of an entry that the journal has not processed. Before pages of the
//!   entries up to `to` are written, the writer calls [`CheckpointObserver::see`] and continues only once the journal
//!   has stored those entries durably. The file and the log after it therefore always contain the previous image of
//!   each page.
//! - **The captured databases** are listed in a replicated database, [`SWITCH`]. The journal reads that list from the
//!   same log, so capture starts at the same entry on every node. If that database does not exist, the journal does no
//!   work.
//! - **A feed ends** when its database leaves that list, and restarts when the database is deleted. Its earlier changes are
//!   then erased from the files.
//! - **A failure blocks nothing.** A journal that cannot be written is discarded and restarted at a later checkpoint.
//!   Its subscribers are notified of the gap, and another node may still have the changes. The journal also restarts if
//!   it ends before the checkpoint mark, which happens after a snapshot or after running a release without a journal.

mod decoder;
pub(crate) mod history;
mod pages;
mod places;
mod readers;
mod segment;
mod segment_set;
pub(crate) mod watched;
pub(crate) mod webhook;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ferrolite_consensus::{ClusterId, Index};
use ferrolite_memory::Charge;
use ferrolite_wal::frames::TransactionId;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;

use self::decoder::Decoder;
use self::readers::Readers;
use self::segment_set::SegmentSet;
pub(crate) use self::segment_set::{Cursor, Limits, ReadError, Stored};
use self::watched::Watched;
use self::webhook::Webhook;
use crate::error::Error;
use crate::storage::commit_times::CommitTimes;
use crate::storage::pages::TransactionIds;
use crate::storage::store::{CheckpointObserver, Store};
use crate::sys::clock::{micros, unix_time};

/// The database that lists the captured databases.
pub(crate) const SWITCH: &str = ferrolite_users::schema::CHANGES_DATABASE;
/// Creates its table, which has one row for each captured database.
pub(crate) const FOLLOWED: &str =
    "CREATE TABLE IF NOT EXISTS followed (database TEXT NOT NULL PRIMARY KEY)";

const DIRECTORY: &str = "changes";
/// How often the subscribers of unchanged databases, all together, make the journal catch up.
const END_INTERVAL: Duration = Duration::from_millis(250);

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Journal {
    segment_set: SegmentSet,
    /// The last entry that may have changed the set of captured databases, or 0 if capture was never enabled.
    switched: AtomicU64,
    applied: watch::Sender<Index>,
    pub(crate) readers: Readers,
    /// The commits of the users database, which the node's [users](crate::users) follow.
    pub(crate) users: Watched,
    /// A recent end of the journal, and when it was last sought.
    recent_end: Mutex<(Option<Cursor>, Option<Instant>)>,
    /// The node is shutting down.
    is_ending: AtomicBool,
    /// The id of the cluster, which positions contain.
    pub(crate) cluster: OnceLock<watch::Receiver<ClusterId>>,
    /// When entries were applied here, for transactions of earlier releases, which carry no time.
    times: CommitTimes,
    writer: Mutex<Writer>,
    /// The state of webhook delivery.
    pub(crate) webhook: Webhook,
}

/// The writer's state, used by one thread at a time.
#[derive(Debug, Default)]
struct Writer {
    decoder: Option<Decoder>,
    /// No database is captured, and no entry up to this one changes that.
    idle_through: Index,
    /// The journal has failed, and the reason has been logged.
    has_failed: bool,
    /// The database files are being replaced and must not be read.
    is_held: bool,
}

impl Journal {
    /// Opens the journal. The node's files must be ready.
    pub(crate) fn open(store: &Store, limits: Limits) -> Result<Arc<Self>, Error> {
        let segment_set =
            SegmentSet::new(store.space.part(DIRECTORY)?, limits, now).of_log(store.log.salt());
        if let Err(error) = segment_set.open() {
            log::warn!(error:%; "the change journal is unusable; starting a new one");
            segment_set.forget();
        }
        let is_known = store.files.known(SWITCH)?.is_some() || segment_set.kept().is_some();
        let readers = Readers::default();
        readers.wake_all(store.mark.done());
        Ok(Arc::new(Self {
            segment_set,
            readers,
            users: Watched::default(),
            recent_end: Mutex::default(),
            switched: AtomicU64::new(if is_known { 1 } else { 0 }),
            applied: watch::Sender::new(store.mark.done()),
            is_ending: AtomicBool::new(false),
            times: CommitTimes::default(),
            writer: Mutex::default(),
            webhook: Webhook::default(),
            cluster: OnceLock::new(),
        }))
    }

    /// The entry `index`, which is being applied, has committed a transaction of a database, of which it may be the `only_part`.
    pub(crate) fn committed(&self, name: &str, index: Index, only_part: Option<&bytes::Bytes>) {
        if name == SWITCH {
            self.switched.store(index, Ordering::Release);
            self.readers.wake_all(index);
        }
        if name == ferrolite_users::schema::DATABASE {
            self.users.note(only_part);
        }
        self.readers.wake(name, index, only_part);
    }

    /// A snapshot has replaced the entries up to `index`.
    pub(crate) fn skipped(&self, index: Index) {
        self.users.note(None);
        self.readers.wake_watched();
        self.readers.wake_all(index);
        self.applied(index);
    }

    /// The replica has applied everything up to `index`. Returns whether a feed may have ended with the new entries.
    pub(crate) fn applied(&self, index: Index) -> bool {
        let switched = self.switched.load(Ordering::Acquire);
        if switched > 0 {
            self.times.note(index, now());
        }
        let mut before = 0;
        self.applied.send_if_modified(|applied| {
            before = std::mem::replace(applied, index);
            // A later subscriber reads the value under this lock.
            self.applied.receiver_count() > 0
        });
        before < switched
    }

    /// When the transaction that ends with the entry `index` was committed, in microseconds since 1970.
    fn time_of(&self, store: &Store, id: TransactionId, index: Index) -> u64 {
        let time = TransactionIds::time_of(id).or_else(|| store.committed_at(index));
        time.or_else(|| self.times.of(index)).unwrap_or_else(now)
    }

    /// Subscribes to this node's applied index.
    pub(crate) fn progress(&self) -> watch::Receiver<Index> {
        self.applied.subscribe()
    }

    /// Ends all feeds at shutdown, so that their subscribers continue on another node.
    pub(crate) fn end(&self) {
        self.is_ending.store(true, Ordering::Release);
        self.applied.send_modify(|_| {});
        self.readers.wake_all(0);
        self.readers.wake_watched();
    }

    pub(crate) fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::Acquire)
    }

    /// Whether a database may be captured on some node. This node may not have processed the latest change to the list
    /// yet.
    pub(crate) fn may_keep(&self, name: &str) -> bool {
        let switched = self.switched.load(Ordering::Acquire);
        switched > 0
            && (self.segment_set.through() < switched || self.segment_set.first(name).is_some())
    }

    /// The index after which this node has the changes of a database, if it is captured.
    pub(crate) fn first(&self, name: &str) -> Option<Index> {
        self.segment_set.first(name)
    }

    /// Processes all applied entries. Blocks on the disk.
    pub(crate) fn catch_up(&self, store: &Store) {
        let applied = *self.applied.borrow();
        if applied > self.segment_set.through() {
            self.take(store, applied, false);
        }
    }

    /// Returns the changes after the cursor, or an empty list if there are none yet. Grows `charge` first. Blocks on the disk.
    pub(crate) fn read(
        &self,
        name: &str,
        cursor: &mut Cursor,
        charge: &mut Charge,
    ) -> Result<Vec<Stored>, ReadError> {
        self.segment_set.read(name, cursor, charge)
    }

    /// A cursor that was recently at the end of the journal, unless the journal has none.
    pub(crate) fn recent_end(&self) -> Option<Cursor> {
        self.recent_end.lock().0
    }

    /// Returns whether the caller should [renew](Self::renew_end) the recent end. Only one of several is told so.
    pub(crate) fn is_end_due(&self) -> bool {
        let (_, sought) = &mut *self.recent_end.lock();
        sought.take_if(|it| it.elapsed() >= END_INTERVAL);
        let is_due = sought.is_none();
        sought.get_or_insert_with(Instant::now);
        is_due
    }

    /// Blocks on the disk.
    pub(crate) fn renew_end(&self, store: &Store) {
        self.catch_up(store);
        let end = self.segment_set.end();
        self.recent_end.lock().0 = end;
    }

    /// Processes the entries up to `to`, `durably` if their pages are about to be written to the files. Returns false
    /// if the log does not have them all yet, or the files are being replaced.
    fn take(&self, store: &Store, to: Index, durably: bool) -> bool {
        let switched = self.switched.load(Ordering::Acquire);
        let mut writer = self.writer.lock();
        if writer.is_held {
            return false;
        }
        if writer.decoder.is_none() && switched <= writer.idle_through {
            return true;
        }
        if writer.has_failed && !durably {
            return true;
        }
        // The leader's engine runs ahead of its own log.
        if store.log.last_index() < to {
            return false;
        }
        let taken = writer.take(self, store, to, durably);
        store
            .counters
            .activities
            .journal
            .set_blocked(taken.is_err());
        match taken {
            Ok(()) => writer.has_failed = false,
            Err(error) => {
                writer.decoder = None;
                writer.idle_through = 0;
                self.segment_set.forget();
                if !std::mem::replace(&mut writer.has_failed, true) {
                    log::error!(error:%; "discarded the change journal after an error; subscribers are notified, and a new journal is \
                     started later");
                }
            }
        }
        true
    }
}

impl CheckpointObserver for Journal {
    fn see(&self, store: &Store, to: Index) -> bool {
        self.take(store, to, true)
    }

    fn replacing_files(&self) {
        let mut writer = self.writer.lock();
        writer.decoder = None;
        writer.is_held = true;
        // The entries that a snapshot replaces may have ended any feed.
        self.segment_set.forget();
    }

    fn files_replaced(&self) {
        let mut writer = self.writer.lock();
        writer.is_held = false;
        writer.idle_through = 0;
        // The new files may include a [`SWITCH`] that the journal has not processed.
        let unseen = self.segment_set.through().saturating_add(1);
        self.switched.fetch_max(unseen, Ordering::AcqRel);
    }
}

impl Writer {
    fn take(
        &mut self,
        journal: &Journal,
        store: &Store,
        to: Index,
        durably: bool,
    ) -> Result<(), Error> {
        let mut decoder = match self.decoder.take() {
            Some(decoder) => decoder,
            None => Decoder::begin(journal, store)?,
        };
        decoder.take(journal, store, to)?;
        if decoder.is_idle() {
            self.idle_through = to;
            journal.segment_set.clear(to).map_err(unwritten)?;
        } else {
            if durably {
                decoder.see(&journal.segment_set, store)?;
            }
            self.decoder = Some(decoder);
        }
        journal.segment_set.erase().map_err(unwritten)
    }
}

fn unwritten(error: std::io::Error) -> Error {
    Error::io("writing the change journal", error)
}

/// The Unix time in microseconds.
fn now() -> u64 {
    micros(unix_time())
}
