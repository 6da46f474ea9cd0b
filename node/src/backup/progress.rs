//! Backup progress, for status reports and for callers that wait for the backup to catch up.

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

/// Maximum number of distinct failure reasons that are remembered so that each is logged only once.
const MAX_REASONS: usize = 32;

/// Backup state and statistics since this node started.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct BackupStatus {
    /// Whether this node is the leader, and therefore uploads.
    pub(crate) ships: bool,
    /// All entries up to this index are uploaded, except for gaps that only the next snapshot can fill.
    pub(crate) through: Index,
    /// Whether a snapshot exists, so that a restore is possible.
    pub(crate) is_whole: bool,
    /// The time of the last successful request to the bucket.
    pub(crate) last_success: Option<Time>,
    /// When the last snapshot was completed.
    pub(crate) last_snapshot: Option<Time>,
    pub(crate) failures: u64,
    pub(crate) bytes: u64,
    /// Why the backup is stalled, if it is.
    pub(crate) trouble: Option<String>,
    /// The history that this node uploads to, or did when it was last the leader.
    pub(crate) history: Option<History>,
    /// How many histories of this cluster the leader last saw in the location.
    pub(crate) histories: usize,
    /// How often this node has started a separate history, and the reason for the last one.
    pub(crate) forks: u64,
    pub(crate) fork: Option<String>,
    /// Since when this leader's latest state cannot be restored for lack of a snapshot.
    incomplete_since: Option<Instant>,
    /// The failure reasons logged since the last success.
    logged: BTreeSet<String>,
}

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Progress {
    /// The backup location.
    pub(crate) place: String,
    doing: watch::Sender<BackupStatus>,
    /// Whether entries are uploaded immediately instead of being batched.
    is_urgent: AtomicBool,
    /// Notified when immediate uploads begin.
    pub(super) wake: Notify,
}

impl Progress {
    pub(crate) fn new(place: String) -> Self {
        Self {
            place,
            doing: watch::Sender::default(),
            is_urgent: AtomicBool::new(false),
            wake: Notify::new(),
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

    pub(super) fn is_urgent(&self) -> bool {
        self.is_urgent.load(Ordering::Relaxed)
    }

    /// If this node uploads, waits until everything committed so far is uploaded. Disables batching from then on.
    pub(crate) async fn settle(&self, handle: &Handle) {
        self.is_urgent.store(true, Ordering::Relaxed);
        self.wake.notify_one();
        let committed = handle.committed();
        let is_settled =
            |doing: &BackupStatus| !doing.ships || (doing.is_whole && doing.through >= committed);
        // Cannot fail: `self` owns the sender.
        drop(self.doing.subscribe().wait_for(is_settled).await);
    }

    /// Records a successful request to the bucket.
    pub(super) fn succeeded(&self, now: Time) {
        self.change(|doing| {
            doing.last_success = Some(now);
            if doing.trouble.take().is_some() {
                doing.logged.clear();
                log::info!(to:% = self.place; "the backup has resumed");
            }
        });
    }

    /// Records a failure that will be retried. Each distinct reason is logged once.
    pub(super) fn failed(&self, reason: &dyn Display) {
        let reason = reason.to_string();
        self.change(|doing| {
            doing.failures += 1;
            if doing.logged.len() < MAX_REASONS && doing.logged.insert(reason.clone()) {
                log::warn!(to:% = self.place, reason:%; "the backup failed; retrying");
            }
            doing.trouble = Some(reason);
        });
    }

    /// Records that this node starts a separate history.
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

    /// Records that this node is no longer the leader.
    pub(super) fn rest(&self) {
        self.change(|doing| {
            doing.ships = false;
            doing.trouble = None;
            doing.logged.clear();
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

    /// Returns the backup section of the node's status.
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
