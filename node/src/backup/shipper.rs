//! Puts away what the leader has: see the [room](super).
//!
//! While a node leads, three loops run side by side. One ships [entries](super::entries), one the [databases](super::databases),
//! and one keeps the bucket [in order](super::tidy). Each waits for the bucket by itself, and nobody waits for them.

use std::fmt::Display;
use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use ferrolite_backup::{
    Bucket, Catalogue, Cluster, Codec, Config, Entry, Frontier, Name, Piece, Snapshot, Target, Time,
};
use ferrolite_consensus::{ClusterId, Index};
use tokio::sync::{Notify, watch};

use super::progress::Progress;
use crate::replica::handle::Handle;

/// The pauses after a failure: the first, and the longest. Each is twice the one before.
const PAUSES: (Duration, Duration) = (Duration::from_millis(250), Duration::from_secs(30));
/// How long the bucket may take for one piece.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);
/// The same for a list of many.
pub(super) const LISTING_PATIENCE: Duration = Duration::from_secs(600);
/// When entries were committed is written down so often.
const TIMES_PAUSE: Duration = Duration::from_secs(1);

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Shipper {
    pub(super) handle: Handle,
    pub(super) config: Config,
    pub(super) bucket: Arc<dyn Bucket>,
    pub(super) progress: Arc<Progress>,
}

/// What this node knows of the backup while it leads.
#[derive(Debug)]
pub(super) struct Leading {
    pub(super) cluster: Cluster,
    pub(super) codec: Arc<Codec>,
    chain: Mutex<Chain>,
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
    /// The snapshot that is being shipped.
    pub(super) under_way: Option<Snapshot>,
}

impl Leading {
    pub(super) fn chain(&self) -> MutexGuard<'_, Chain> {
        self.chain.lock().unwrap_or_else(PoisonError::into_inner)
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
                () = async { loop { self.lead(cluster).await } } => {}
            }
            self.progress.rest();
        }
    }

    /// Goes on from what is outside, until that turns out to be less than was shipped.
    async fn lead(&self, cluster: Cluster) {
        let codec = self.persist(PATIENCE, || self.codec(cluster)).await;
        let outside = || self.outside(cluster, &codec);
        let chain = self.persist(LISTING_PATIENCE, outside).await;
        self.progress.change(|doing| {
            doing.through = chain.through;
            doing.is_whole = chain.newest.is_some();
        });
        let leading = Leading {
            cluster,
            codec: Arc::new(codec),
            chain: Mutex::new(chain),
            bell: Notify::new(),
        };
        tokio::select! {
            biased;
            ((), ()) = async { tokio::join!(self.ship_entries(&leading), self.ship_databases(&leading)) } => {}
            () = self.tidy(&leading) => {}
        }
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

    /// What is outside already, and can be gone on with.
    async fn outside(&self, cluster: Cluster, codec: &Codec) -> Result<Chain, String> {
        let said = |error: ferrolite_backup::Error| error.to_string();
        let catalogue = Catalogue::newest(&*self.bucket, cluster)
            .await
            .map_err(said)?;
        let archive = catalogue.cluster(cluster);
        let Some((archive, frontier)) = archive.and_then(|it| Some((it, it.frontier()?))) else {
            return Ok(Chain::default());
        };
        match super::summary(&*self.bucket, codec, &frontier.snapshot).await {
            Ok(_) => {}
            // It was damaged, or the key is another one now.
            Err(error) if error.lost().is_some() => {
                log::warn!(error:%; "the backup begins anew");
                return Ok(Chain::default());
            }
            Err(error) => return Err(said(error)),
        }
        let log = archive.plan(Target::Last).map(|plan| plan.log);
        if let Some(stretch) = log.ok().and_then(|log| log.last().copied()) {
            let object = self.bucket.get(&Name::Log(stretch).to_string()).await;
            match object.and_then(|bytes| codec.read_log(&stretch, &bytes)) {
                Ok(entries) => self.compare(entries.last())?,
                Err(error) if error.lost().is_some() => return Ok(Chain::default()),
                Err(error) => return Err(said(error)),
            }
        }
        Ok(frontier.into())
    }

    /// Refuses to go on after an entry that this cluster does not have: it was put back to an earlier state, and has had another future
    /// since.
    fn compare(&self, entry: Option<&Entry>) -> Result<(), String> {
        let Some(entry) = entry else {
            return Ok(());
        };
        let is_same = match self.handle.store.log.entry(entry.index) {
            Ok(own) => own.term == entry.term && own.payload == entry.payload,
            // It need not be here any more.
            Err(error) => error.is_compacted() || error.is_damaged(),
        };
        if is_same {
            return Ok(());
        }
        Err(
            "the backup has writes that this cluster does not have, as if its disks had been put back to an earlier state: choose another \
             place for the backup"
                .to_owned(),
        )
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
    pub(super) async fn put(&self, piece: Piece) {
        let (name, bytes): (String, Bytes) = (piece.name, piece.bytes);
        let put = || self.bucket.put(&name, bytes.clone());
        self.persist(PATIENCE, put).await;
        let len = bytes.len() as u64;
        self.progress.change(|doing| doing.bytes += len);
    }

    /// The time by this node's clock.
    pub(super) fn now(&self) -> Time {
        let now = self.handle.store.wall_clock().as_micros();
        Time::from_micros(u64::try_from(now).unwrap_or(u64::MAX))
    }
}
