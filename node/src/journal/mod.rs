//! The journal of changes: what transactions have changed, row by row, in the databases whose changes somebody has asked for.
//!
//! All nodes have the same log, and so each can tell by itself what a transaction has changed: it looks at the pages
//! as they were before it, and as they are after it ([`pages`]). What that comes to is written down, for as long as it is kept, and
//! read by those who [follow](crate::changes) a database. A position is the same on all nodes.
//!
//! ```text
//!              applied, and somebody waits ──┐
//!  log ──► pages before and after ──► rows ──┴─► changes/N ──► readers
//!              └── before a checkpoint may overwrite them
//! ```
//!
//! - **The invariant.** A database file holds no page of an entry that the journal has not seen. Whoever is about to write pages
//!   of entries up to `to` says so first ([`CheckpointObserver::see`]), and goes on once the journal has taken all of them, durably. So the
//!   file, and the log after it, always have each page as it was.
//! - **Which databases** is told by rows of a replicated one, [`SWITCH`]. The journal reads them off the same log: on every node the
//!   changes of a database are kept from the same entry on. Where there is no such database nothing of this is done.
//! - **Nobody waits for it.** A journal that cannot be written is given up, and begun anew with a later checkpoint. Its readers are
//!   told that there is a gap; another node may have what this one lacks. It begins anew as well where its files say less than
//!   the checkpoint mark: after a snapshot, or another release that did not know of it.

mod decoder;
pub(crate) mod history;
mod pages;
mod segment;
mod segment_set;
pub(crate) mod webhook;

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::SystemTime;

use ferrolite_consensus::{ClusterId, Index};
use ferrolite_wal::frames::TransactionId;
use parking_lot::Mutex;
use tokio::sync::watch;

use self::decoder::Decoder;
use self::segment_set::SegmentSet;
pub(crate) use self::segment_set::{Cursor, Limits, ReadError, Stored};
use self::webhook::Webhook;
use crate::error::Error;
use crate::storage::commit_times::CommitTimes;
use crate::storage::pages::TransactionIds;
use crate::storage::store::{CheckpointObserver, Store};

/// The database that says whose changes are kept.
pub(crate) const SWITCH: &str = ferrolite_users::schema::CHANGES_DATABASE;
/// Its table, with a row for each of them.
pub(crate) const FOLLOWED: &str =
    "CREATE TABLE IF NOT EXISTS followed (database TEXT NOT NULL PRIMARY KEY)";

const DIRECTORY: &str = "changes";

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Journal {
    segment_set: SegmentSet,
    /// The last entry that may have changed whose changes are kept; 0 if nobody ever asked for any.
    switched: AtomicU64,
    applied: watch::Sender<Index>,
    /// The node stops.
    is_ending: AtomicBool,
    /// The id of the cluster, which positions contain.
    pub(crate) cluster: OnceLock<watch::Receiver<ClusterId>>,
    /// When entries were applied here, for transactions of earlier releases, which carry no time.
    times: CommitTimes,
    writer: Mutex<Writer>,
    /// The state of webhook delivery.
    pub(crate) webhook: Webhook,
}

/// Who writes the journal: one thread at a time.
#[derive(Debug, Default)]
struct Writer {
    decoder: Option<Decoder>,
    /// No changes are kept, and no entry up to this one says otherwise.
    idle_through: Index,
    /// It was said why there is no journal.
    has_failed: bool,
    /// The database files are being replaced, and say nothing meanwhile.
    is_held: bool,
}

impl Journal {
    /// The journal of a node whose files are ready.
    pub(crate) fn open(store: &Store, limits: Limits) -> Result<Arc<Self>, Error> {
        let segment_set = SegmentSet::new(store.space.part(DIRECTORY)?, limits, now);
        if let Err(error) = segment_set.open() {
            log::warn!(error:%; "the journal of changes cannot be used, and begins anew");
            segment_set.forget();
        }
        let is_known = store.files.known(SWITCH)?.is_some() || segment_set.kept().is_some();
        Ok(Arc::new(Self {
            segment_set,
            switched: AtomicU64::new(if is_known { 1 } else { 0 }),
            applied: watch::Sender::new(store.mark.done()),
            is_ending: AtomicBool::new(false),
            times: CommitTimes::default(),
            writer: Mutex::default(),
            webhook: Webhook::default(),
            cluster: OnceLock::new(),
        }))
    }

    /// The entry `index` has committed a transaction of [`SWITCH`].
    pub(crate) fn switched(&self, index: Index) {
        self.switched.store(index, Ordering::Release);
    }

    /// The replica has applied everything up to `index`.
    pub(crate) fn applied(&self, index: Index) {
        if self.switched.load(Ordering::Acquire) > 0 {
            self.times.note(index, now());
        }
        self.applied.send_replace(index);
    }

    /// When the transaction that ends with the entry `index` was committed, in microseconds since 1970.
    fn time_of(&self, store: &Store, id: TransactionId, index: Index) -> u64 {
        let time = TransactionIds::time_of(id).or_else(|| store.committed_at(index));
        time.or_else(|| self.times.of(index)).unwrap_or_else(now)
    }

    /// How far this node has applied the log.
    pub(crate) fn progress(&self) -> watch::Receiver<Index> {
        self.applied.subscribe()
    }

    /// Has those who follow a database go on elsewhere: the node stops.
    pub(crate) fn end(&self) {
        self.is_ending.store(true, Ordering::Release);
        self.applied.send_modify(|_| {});
    }

    pub(crate) fn is_ending(&self) -> bool {
        self.is_ending.load(Ordering::Acquire)
    }

    /// Whether the changes of a database may be kept on some node. This one may not have read yet that they are, or not any more.
    pub(crate) fn may_keep(&self, name: &str) -> bool {
        let switched = self.switched.load(Ordering::Acquire);
        switched > 0
            && (self.segment_set.through() < switched || self.segment_set.first(name).is_some())
    }

    /// From after which entry on the changes of a database are kept here, if they are.
    pub(crate) fn first(&self, name: &str) -> Option<Index> {
        self.segment_set.first(name)
    }

    /// Takes in everything that is applied. Blocks on the disk.
    pub(crate) fn catch_up(&self, store: &Store) {
        let applied = *self.applied.borrow();
        if applied > self.segment_set.through() {
            self.take(store, applied, false);
        }
    }

    /// The changes of a database that follow the cursor; none if there are no more now. Blocks on the disk.
    pub(crate) fn read(&self, name: &str, cursor: &mut Cursor) -> Result<Vec<Stored>, ReadError> {
        self.segment_set.read(name, cursor)
    }

    /// Takes in the entries up to `to`, `durably` if pages of them are about to reach the files. Says whether the log has them all.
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
        // An engine that leads runs ahead of its own log.
        if store.log.last_index() < to {
            return false;
        }
        let taken = writer.take(self, store, to, durably);
        match taken {
            Ok(()) => writer.has_failed = false,
            Err(error) => {
                writer.decoder = None;
                writer.idle_through = 0;
                self.segment_set.forget();
                if !std::mem::replace(&mut writer.has_failed, true) {
                    log::error!(error:%; "the journal of changes is given up, and begun anew later; those who follow a database here are told");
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
    }

    fn files_replaced(&self) {
        let mut writer = self.writer.lock();
        writer.is_held = false;
        writer.idle_through = 0;
        // There may be a database now that says whose changes are kept, and the journal has not seen it.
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
        let is_idle = decoder.is_idle();
        if is_idle {
            self.idle_through = to;
            return journal.segment_set.clear(to).map_err(unwritten);
        }
        if durably {
            decoder.see(&journal.segment_set, store)?;
        }
        self.decoder = Some(decoder);
        Ok(())
    }
}

fn unwritten(error: std::io::Error) -> Error {
    Error::io("writing the journal of changes", error)
}

/// The time, in microseconds since 1970.
fn now() -> u64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    since.map_or(0, |since| {
        u64::try_from(since.as_micros()).unwrap_or(u64::MAX)
    })
}
