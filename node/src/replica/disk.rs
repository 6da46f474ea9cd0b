//! Disk health monitoring: detects a node that cannot write, and moves leadership away from it.
//!
//! A leader that cannot write is worse than none, because followers receive its heartbeats and wait. Two conditions are
//! checked. The first is *log writes* that do not complete: cloud disks and failing disks hang for a while. The second
//! is *free space*, checked once a second by the [`Driver`](super::Driver): unneeded log is dropped immediately, and if
//! that is not enough, the disk counts as full. The same check detects a node that cannot serve for lack of *file
//! descriptors*.
//!
//! The other nodes must know, so that leadership goes to one that can write. A node signals the condition with an
//! election weight of [`UNHEALTHY_WEIGHT`] or more, which is part of every heartbeat response. Older versions do not send such a
//! weight, but they understand it and transfer leadership to another node if there is one.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;

use ferrolite_consensus::NodeId;

use super::Replica;
use crate::storage::disk_space::DiskState;
use crate::storage::log_writer::{Stored, Work};

/// An election weight greater than any that can be configured.
pub(crate) const UNHEALTHY_WEIGHT: u32 = 1 << 30;
/// The disk counts as hung when a log write has not completed after this many maximum election timeouts.
const HANGS_AFTER_TIMEOUTS: u64 = 4;
/// The disk counts as full after this many consecutive checks find it short of space. After the first, unneeded log is
/// dropped.
const FULL_AFTER_CHECKS: u32 = 2;

/// The state of the disk.
#[derive(Debug)]
pub(super) struct Health {
    /// The configured election weight.
    weight: u32,
    /// The number of pending appends and hard state writes.
    waiting: u64,
    /// The size of each pending append, and their sum.
    appends: VecDeque<usize>,
    unsynced_bytes: usize,
    /// Since when pending writes have made no progress.
    since: Option<u64>,
    hangs: bool,
    /// The number of consecutive checks that found too little space.
    short: u32,
    /// The number of consecutive checks at which the node could not open its databases.
    starved: u32,
    /// The earliest time for the next leadership transfer.
    may_try_at: u64,
}

impl Health {
    pub(super) const fn new(weight: u32) -> Self {
        Self {
            weight,
            waiting: 0,
            appends: VecDeque::new(),
            unsynced_bytes: 0,
            since: None,
            hangs: false,
            short: 0,
            starved: 0,
            may_try_at: 0,
        }
    }

    /// Whether the disk was nearly full at the last check.
    pub(super) const fn is_short(&self) -> bool {
        self.short > 0
    }

    const fn is_unhealthy(&self) -> bool {
        self.hangs || self.short >= FULL_AFTER_CHECKS || self.starved >= FULL_AFTER_CHECKS
    }
}

impl Replica {
    /// Records a submitted write.
    pub(super) fn note_work(&mut self, work: &Work) {
        if matches!(work, Work::Append { .. } | Work::HardState { .. }) {
            self.health.waiting += 1;
        }
        if let Work::Append { entries, .. } = work {
            let bytes = entries.iter().map(|entry| entry.payload.len()).sum();
            self.health.appends.push_back(bytes);
            self.health.unsynced_bytes += bytes;
        }
    }

    /// Records a completed write.
    pub(super) fn note_stored(&mut self, stored: &Stored) {
        if matches!(stored, Stored::Appended { .. } | Stored::HardState { .. }) {
            self.health.waiting = self.health.waiting.saturating_sub(1);
            self.health.since = None;
        }
        if matches!(stored, Stored::Appended { .. }) {
            self.health.unsynced_bytes -= self.health.appends.pop_front().unwrap_or(0);
        }
    }

    /// Whether many entries are in memory because this node has not stored them yet.
    pub(super) fn is_disk_behind(&self) -> bool {
        self.health.unsynced_bytes > self.node.store.thresholds.unsynced_bytes
    }

    /// Sets the configured election weight.
    pub(super) fn set_weight(&mut self, weight: u32) {
        self.health.weight = weight;
    }

    /// Handles the result of a check of the data directory.
    pub(super) fn disk_checked(&mut self, now: u64, look: DiskState) {
        self.health.starved = match self.is_starved() {
            true => self.health.starved.saturating_add(1),
            false => 0,
        };
        match look {
            DiskState::Gone => {
                let directory = self.node.store.space.directory().display();
                let reason = format!(
                    "the data directory {directory} was deleted while the node was running"
                );
                self.halt(now, reason);
            }
            DiskState::Short => {
                self.health.short = self.health.short.saturating_add(1);
                self.send_work(Work::DropSpares);
                if let Some(leadership) = &mut self.leadership {
                    leadership.reach.end();
                }
                // Checkpointed entries can leave the log. A checkpoint that is already running reports its own result.
                self.checkpoint();
            }
            DiskState::Enough => self.health.short = 0,
        }
    }

    /// Whether this node cannot write its database files, accept a connection, or open any database. A node that only has too many
    /// clients is not starved: it serves those that it has, and they would follow the leadership.
    fn is_starved(&self) -> bool {
        let store = &self.node.store;
        store.is_stalled.load(Ordering::Relaxed)
            || (store.capacity.is_exhausted()
                && (store.capacity.has_no_descriptor() || self.node.registry.count() == 0))
    }

    /// The timeout for a log write.
    fn disk_timeout_ms(&self) -> u64 {
        let timeout = self.raft.options().election_timeout_max_ms;
        timeout.saturating_mul(HANGS_AFTER_TIMEOUTS)
    }

    /// When the disk will count as hung, or when leadership must be transferred.
    pub(super) fn disk_due_at(&self) -> Option<u64> {
        if self.health.is_unhealthy() && self.raft.is_leader() {
            return Some(self.health.may_try_at);
        }
        let since = self.health.since.filter(|_| !self.health.hangs)?;
        Some(since.saturating_add(self.disk_timeout_ms() + 1))
    }

    /// Advertises whether this node can write, and transfers leadership if it cannot.
    pub(super) fn watch_disk(&mut self, now: u64) {
        let timeout_ms = self.disk_timeout_ms();
        let since = match self.health.waiting {
            0 => now,
            _ => *self.health.since.get_or_insert(now),
        };
        let hangs = now > since.saturating_add(timeout_ms);
        if hangs != std::mem::replace(&mut self.health.hangs, hangs) {
            if hangs {
                log::error!(
                    waiting_ms = now.saturating_sub(since);
                    "the disk is not responding: a log write has stalled"
                );
            } else {
                log::info!("the disk is responding again");
            }
        }
        // Advertise the condition before transferring, so that no node transfers if all disks fill up together.
        let has_trouble = hangs || self.health.is_short() || self.health.starved > 0;
        let weight = self.health.weight.min(UNHEALTHY_WEIGHT - 1);
        self.raft.set_weight(if has_trouble {
            weight | UNHEALTHY_WEIGHT
        } else {
            weight
        });
        if !self.health.is_unhealthy() || !self.raft.is_leader() || now < self.health.may_try_at {
            return;
        }
        if let Some(healthy) = self.healthy_peer(now) {
            log::warn!(
                to = healthy,
                reason = match (hangs, self.health.is_short()) {
                    (true, _) => "its disk is not responding",
                    (_, true) => "its disk is full",
                    _ => "it is out of file descriptors or disk space",
                };
                "this node cannot write; transferring leadership"
            );
            let pause = self.raft.options().transfer_timeout_ms.saturating_mul(2);
            self.health.may_try_at = now.saturating_add(pause);
            self.hand_over(now);
        }
    }

    /// A voter that has responded recently, and reports that it can write.
    fn healthy_peer(&self, now: u64) -> Option<NodeId> {
        let timeout_ms = self.raft.options().election_timeout_max_ms;
        let members = self.raft.configuration()?;
        self.raft
            .peers()
            .filter(|peer| members.is_voter(peer.id) && peer.weight < UNHEALTHY_WEIGHT)
            // A peer that has not responded yet has reported no weight.
            .filter(|peer| peer.matched > 0 && now <= peer.contact_at.saturating_add(timeout_ms))
            .min_by_key(|peer| peer.weight)
            .map(|peer| peer.id)
    }
}
