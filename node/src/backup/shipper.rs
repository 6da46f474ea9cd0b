//! Puts away what the leader has: see the [room](super).
//!
//! While a node leads, three loops run side by side. One ships [entries](super::entries), one the [databases](super::databases),
//! and one keeps the bucket [in order](super::retention). Each waits for the bucket by itself, and nobody waits for them.

use std::fmt::Display;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use ferrolite_backup::{
    Bucket, Cluster, Codec, Config, Frontier, History, Link, Piece, Snapshot, Time,
};
use ferrolite_consensus::{ClusterId, Index};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{Notify, watch};

use super::compare::Fork;
use super::entries::LastEntry;
use super::progress::Progress;
use super::resume::Start;
use super::tail::Tail;
use super::upload_record::UploadRecord;
use crate::replica::handle::Handle;

/// The pauses after a failure: the first, and the longest. Each is twice the one before.
const PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(30));
/// How long the bucket may take for one piece.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);
/// The same for a list of many.
pub(super) const LISTING_PATIENCE: Duration = Duration::from_secs(600);
/// The pause before missing objects are replaced, so that a bucket that loses every object is not flooded.
const RESUME_PAUSE: Duration = Duration::from_secs(1);
/// When entries were committed is written down so often.
const TIMES_PAUSE: Duration = Duration::from_secs(1);

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Shipper {
    pub(super) handle: Handle,
    pub(super) config: Config,
    pub(super) bucket: Arc<dyn Bucket>,
    pub(super) progress: Arc<Progress>,
    pub(super) record: Arc<UploadRecord>,
}

/// Why a leader cannot continue from its position.
#[derive(Debug, Clone, Copy)]
pub(super) enum Interruption {
    /// Uploaded objects were deleted or damaged.
    ObjectsMissing,
    /// Another copy of the cluster writes to the same history.
    Fork(Fork),
}

/// What this node knows of the backup while it leads.
#[derive(Debug)]
pub(super) struct Leading {
    pub(super) cluster: Cluster,
    pub(super) history: History,
    pub(super) codec: Arc<Codec>,
    chain: Mutex<Chain>,
    tail: Mutex<Tail>,
    /// The link after the last [confirmed](super::tail) entry.
    pub(super) confirmed: watch::Sender<Option<Link>>,
    /// Rings when a snapshot may be due.
    pub(super) bell: Notify,
}

/// What is outside already.
#[derive(Debug, Clone, Default)]
pub(super) struct Chain {
    /// The newest complete snapshot, how many snapshots of changes it stands on, and the bytes of all of them.
    pub(super) newest: Option<Snapshot>,
    pub(super) changes: u32,
    pub(super) snapshot_bytes: u64,
    /// Bytes of the log since then, and in how many pieces.
    pub(super) log_bytes: u64,
    pub(super) log_pieces: u64,
    /// Entries are missing that this node has not any more.
    pub(super) has_gap: bool,
    /// The last entry that is outside, and its time.
    pub(super) through: Index,
    pub(super) time: Option<Time>,
    /// The link after that entry; `None` if the next object starts a chain.
    pub(super) link: Option<Link>,
    pub(super) last_entry: Option<LastEntry>,
    /// The newest snapshot is not known to belong to this log, so no incremental one may build on it.
    pub(super) needs_full_snapshot: bool,
    /// The snapshot that is being shipped.
    pub(super) under_way: Option<Snapshot>,
    /// That snapshot can be completed once this entry is confirmed.
    pub(super) awaited: Option<Index>,
}

impl Leading {
    pub(super) fn chain(&self) -> MutexGuard<'_, Chain> {
        self.chain.lock()
    }

    pub(super) fn tail(&self) -> MutexGuard<'_, Tail> {
        self.tail.lock()
    }

    /// Whether a snapshot waits for entries to be uploaded and confirmed.
    pub(super) fn snapshot_waits(&self) -> bool {
        let confirmed = self.confirmed.borrow().map(|link| link.index);
        self.chain().awaited > confirmed
    }
}

impl From<Frontier> for Chain {
    fn from(frontier: Frontier) -> Self {
        Self {
            newest: Some(frontier.snapshot.snapshot),
            changes: frontier.changes,
            snapshot_bytes: frontier.snapshot_bytes,
            log_bytes: frontier.log_bytes,
            log_pieces: frontier.log_objects as u64,
            through: frontier.through,
            time: Some(frontier.until),
            ..Self::default()
        }
    }
}

impl Shipper {
    pub(crate) fn new(handle: Handle, config: Config, bucket: Arc<dyn Bucket>) -> Self {
        let progress = Arc::new(Progress::new(config.place.to_string()));
        Self {
            handle,
            config,
            bucket,
            progress,
            record: Arc::default(),
        }
    }

    /// How it is doing, from now on.
    pub(crate) fn progress(&self) -> Arc<Progress> {
        Arc::clone(&self.progress)
    }

    /// Ships whenever this node leads, until the replica is gone.
    pub(crate) async fn run(self, cluster: watch::Receiver<ClusterId>) {
        tokio::select! {
            biased;
            () = self.ship(cluster) => {}
            () = self.keep_times() => {}
        }
    }

    /// Writes down now and then when entries were committed. Without that a backup would have them as of this node's next start.
    async fn keep_times(&self) {
        let mut kept = 0;
        loop {
            self.pause_after(kept, TIMES_PAUSE).await;
            let committed = self.handle.status.borrow().committed;
            if committed <= kept {
                continue;
            }
            kept = committed;
            let store = Arc::clone(&self.handle.store);
            let write = move || {
                store
                    .times
                    .as_ref()
                    .map(|times| times.write(store.directory()))
            };
            if let Ok(Some(Err(error))) = self.handle.workers.run(write).await {
                log::debug!(error:%; "the times of the newest entries are not written down");
            }
        }
    }

    /// Waits until an entry behind `index` is applied, and then for some more to gather. So a node at rest is not woken.
    pub(super) async fn pause_after(&self, index: Index, pause: Duration) {
        let mut applied = self.handle.journal.progress();
        // The sender is in the handle.
        drop(applied.wait_for(|applied| *applied > index).await);
        tokio::time::sleep(pause).await;
    }

    async fn ship(&self, cluster: watch::Receiver<ClusterId>) {
        let mut status = self.handle.status.clone();
        loop {
            let is_leader = tokio::select! {
                biased;
                is_leader = async { status.wait_for(|status| status.serves).await.is_ok() } => is_leader,
                () = self.follow(&cluster) => false,
            };
            if !is_leader {
                return;
            }
            let cluster = Cluster(*cluster.borrow());
            self.progress.change(|doing| doing.ships = true);
            // What the status is stays locked as long as somebody looks at it; and to give a snapshot up is to tell the replica, which may
            // change the status on the spot.
            let ended = async { drop(status.wait_for(|status| !status.serves).await) };
            tokio::select! {
                biased;
                () = ended => {}
                () = self.lead(cluster) => {}
            }
            self.progress.rest();
        }
    }

    /// Continues this cluster's history, or starts a separate one after a fork. Never returns.
    async fn lead(&self, cluster: Cluster) {
        let codec = Arc::new(self.persist(PATIENCE, || self.codec(cluster)).await);
        let resume = || self.persist(LISTING_PATIENCE, || self.resume(cluster, &codec));
        let mut position = resume().await;
        loop {
            let start = match position {
                Ok(start) => start,
                Err(fork) => self.start_history(fork).await,
            };
            position = match self.ship_history(cluster, &codec, start).await {
                Interruption::Fork(fork) => Err(fork),
                Interruption::ObjectsMissing => {
                    log::warn!(from:% = self.progress.place; "objects of the backup were deleted or damaged; uploading their data again");
                    tokio::time::sleep(RESUME_PAUSE).await;
                    resume().await
                }
            };
        }
    }

    async fn start_history(&self, fork: Fork) -> Start {
        let draw = || async { self.handle.store.random().next() };
        let history = History(self.persist(PATIENCE, draw).await.max(1));
        self.progress.forked(history, &fork);
        Start {
            history,
            ..Start::default()
        }
    }

    async fn ship_history(
        &self,
        cluster: Cluster,
        codec: &Arc<Codec>,
        start: Start,
    ) -> Interruption {
        let Start {
            history,
            chain,
            tail,
        } = start;
        self.progress.change(|doing| {
            doing.history = Some(history);
            doing.through = chain.through;
            doing.is_whole = chain.newest.is_some();
        });
        let leading = Leading {
            cluster,
            history,
            codec: Arc::clone(codec),
            confirmed: watch::Sender::new(chain.link),
            chain: Mutex::new(chain),
            tail: Mutex::new(tail),
            bell: Notify::new(),
        };
        let Err(interruption) = tokio::select! {
            biased;
            ended = self.ship_entries(&leading) => ended,
            never = self.ship_databases(&leading) => Ok(never),
            ended = self.tidy(&leading) => ended,
        };
        interruption
    }

    /// Reads the key, which takes a moment.
    async fn codec(&self, cluster: Cluster) -> Result<Codec, String> {
        let config = self.config.clone();
        self.compute(move || config.codec(cluster)).await
    }

    /// Has `work` done where that holds up nobody, and says why nothing came of it if it failed.
    pub(super) async fn compute<T: Send + 'static, E: Display + Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, E> + Send + 'static,
    ) -> Result<T, String> {
        match self.handle.workers.run(work).await {
            Ok(done) => done.map_err(|error| error.to_string()),
            Err(panicked) => Err(panicked.to_string()),
        }
    }

    /// Tries until it works, with growing pauses.
    pub(super) async fn persist<T, E: Display, F: Future<Output = Result<T, E>>>(
        &self,
        patience: Duration,
        mut attempt: impl FnMut() -> F,
    ) -> T {
        let (mut pause, longest) = PAUSES;
        loop {
            match tokio::time::timeout(patience, attempt()).await {
                Ok(Ok(done)) => {
                    self.progress.worked(self.now());
                    return done;
                }
                Ok(Err(error)) => self.progress.failed(&error),
                Err(_) => self.progress.failed(&"the bucket does not answer"),
            }
            tokio::time::sleep(pause).await;
            pause = longest.min(pause * 2);
        }
    }

    /// Puts a piece away, however long that takes.
    pub(super) async fn put(&self, leading: &Leading, piece: Piece) {
        let (name, bytes) = (leading.history.key(&piece.name), piece.bytes);
        let put = || self.bucket.put(&name, bytes.clone());
        let len = bytes.len() as u64;
        // The HTTP client detects silence itself, so this limit must allow for a slow link: 8 KiB/s.
        let transfer = Duration::from_secs(len / (8 << 10));
        self.persist(PATIENCE + transfer, put).await;
        self.progress.change(|doing| doing.bytes += len);
    }

    /// The time by this node's clock.
    pub(super) fn now(&self) -> Time {
        let now = self.handle.store.wall_clock().as_micros();
        Time::from_micros(u64::try_from(now).unwrap_or(u64::MAX))
    }
}
