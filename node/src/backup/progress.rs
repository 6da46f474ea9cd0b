//! How the backup is doing, for whoever asks this node, or waits for it.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use ferrolite_backup::{History, Time};
use ferrolite_consensus::Index;
use serde_json::{Value as Json, json};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

use crate::replica::handle::Handle;

/// So many different reasons are remembered, so that each is told once.
const MOST_REASONS: usize = 32;

/// What a node has done for the backup since it was started.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct BackupStatus {
    /// This node leads, so it is the one that ships.
    pub(crate) ships: bool,
    /// Everything up to this entry is outside, but for what only the next snapshot can bring.
    pub(crate) through: Index,
    /// There is a snapshot, so something can be restored.
    pub(crate) is_whole: bool,
    /// When the bucket last did what it was asked for.
    pub(crate) last_success: Option<Time>,
    /// When the last snapshot was complete.
    pub(crate) last_snapshot: Option<Time>,
    pub(crate) failures: u64,
    pub(crate) bytes: u64,
    /// Why it does not go on, if it does not.
    pub(crate) trouble: Option<String>,
    /// The history that this node uploads to, or did when it last led.
    pub(crate) history: Option<History>,
    /// How many histories of this cluster the leader last saw in the location.
    pub(crate) histories: usize,
    /// How often this node has started a separate history, and the reason for the last one.
    pub(crate) forks: u64,
    pub(crate) fork: Option<String>,
    /// Since when this leader's latest state cannot be restored for lack of a snapshot.
    incomplete_since: Option<Instant>,
    /// What was told since it worked last.
    told: BTreeSet<String>,
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Progress {
    /// Where the backup goes.
    pub(crate) place: String,
    doing: watch::Sender<BackupStatus>,
    /// Nothing is to wait for more.
    hurries: AtomicBool,
    /// Rings when that begins.
    pub(super) bell: Notify,
}

impl Progress {
    pub(crate) fn new(place: String) -> Self {
        Self {
            place,
            doing: watch::Sender::default(),
            hurries: AtomicBool::new(false),
            bell: Notify::new(),
        }
    }

    pub(crate) fn doing(&self) -> BackupStatus {
        self.doing.borrow().clone()
    }

    pub(super) fn change(&self, change: impl FnOnce(&mut BackupStatus)) {
        self.doing.send_modify(|doing| {
            change(doing);
            let is_incomplete = doing.ships && !doing.is_whole;
            doing.incomplete_since =
                is_incomplete.then(|| doing.incomplete_since.unwrap_or_else(Instant::now));
        });
    }

    pub(super) fn hurries(&self) -> bool {
        self.hurries.load(Ordering::Relaxed)
    }

    /// Waits until everything is outside that is committed now, if this node ships. From then on it ships at once.
    pub(crate) async fn settle(&self, handle: &Handle) {
        self.hurries.store(true, Ordering::Relaxed);
        self.bell.notify_one();
        let committed = handle.committed();
        let is_settled =
            |doing: &BackupStatus| !doing.ships || (doing.is_whole && doing.through >= committed);
        // The sender is here.
        drop(self.doing.subscribe().wait_for(is_settled).await);
    }

    /// The bucket has answered as it should.
    pub(super) fn worked(&self, now: Time) {
        self.change(|doing| {
            doing.last_success = Some(now);
            if doing.trouble.take().is_some() {
                doing.told.clear();
                log::info!(to:% = self.place; "the backup goes on");
            }
        });
    }

    /// Something went wrong, and is tried again. That is told once for each reason.
    pub(super) fn failed(&self, reason: &dyn Display) {
        let reason = reason.to_string();
        self.change(|doing| {
            doing.failures += 1;
            if doing.told.len() < MOST_REASONS && doing.told.insert(reason.clone()) {
                log::warn!(to:% = self.place, reason:%; "the backup waits, and tries again");
            }
            doing.trouble = Some(reason);
        });
    }

    /// This node starts a separate history.
    pub(super) fn forked(&self, history: History, reason: &dyn Display) {
        log::warn!(
            to:% = self.place, history:%, reason:%;
            "the backup has forked: this cluster was cloned or restored from a disk image, and continues as a separate history; \
             give a clone its own --backup location, and see `ferrolite restore --list`"
        );
        self.change(|doing| {
            doing.forks += 1;
            doing.histories = doing.histories.max(1) + 1;
            doing.fork = Some(reason.to_string());
        });
    }

    /// This node does not lead any more.
    pub(super) fn rest(&self) {
        self.change(|doing| {
            doing.ships = false;
            doing.trouble = None;
            doing.told.clear();
        });
    }

    /// The age of the oldest commit that cannot be restored yet; zero if there is none.
    pub(crate) fn behind(&self, handle: &Handle) -> Duration {
        let (ships, next, incomplete_since) = {
            let doing = self.doing.borrow();
            (
                doing.ships,
                doing.through.saturating_add(1),
                doing.incomplete_since,
            )
        };
        let times = handle.store.times.as_ref();
        let times = times.filter(|_| ships && handle.committed() >= next);
        let age = times.and_then(|times| times.age(next, handle.store.wall_clock()));
        let incomplete = incomplete_since.map(|since| since.elapsed());
        age.max(incomplete).unwrap_or_default()
    }

    /// For the node's status.
    pub(crate) fn to_json(&self, handle: &Handle) -> Json {
        let doing = self.doing();
        json!({
            "place": self.place,
            "ships": doing.ships,
            "complete": doing.is_whole,
            "through": doing.through,
            "behind_seconds": self.behind(handle).as_secs(),
            "last_success": doing.last_success.map(|time| time.to_string()),
            "last_snapshot": doing.last_snapshot.map(|time| time.to_string()),
            "failures": doing.failures,
            "bytes": doing.bytes,
            "trouble": doing.trouble,
            "history": doing.history.map(|history| history.to_string()),
            "histories": doing.histories,
            "fork": doing.fork,
        })
    }
}
