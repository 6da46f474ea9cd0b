//! Whether this node can write, and what follows if it cannot.
//!
//! A leader that cannot write is worse than none: followers hear its heartbeats and wait. Two things are looked at. *Writes to
//! the log* that are asked for and not done: disks of a cloud, and dying ones, hang for a while. And the *room* on the disk,
//! once a second ([`Driver`](super::Driver)): the part of the log that is not needed is
//! dropped at once, and if that was not enough, the node has no room. The same check finds a node that cannot serve for lack of *file
//! descriptors*.
//!
//! Others have to know, so that leadership goes to one that can write. A node says it with its wish not to lead, which is in
//! every answer to a heartbeat: a wish of [`UNABLE`] and more. Nodes of an earlier version do not say that; but they do
//! understand it, and hand leadership to another if there is one.

use std::sync::atomic::Ordering;

use ferrolite_consensus::NodeId;

use super::Replica;
use crate::storage::disk_space::Look;
use crate::storage::log_writer::{Stored, Work};

/// A wish not to lead that is greater than any that can be set.
const UNABLE: u32 = 1 << 30;
/// The disk hangs when a write to the log is not done after this many of the longest election timeouts.
const HANGS_AFTER_TIMEOUTS: u64 = 4;
/// A disk is full when there was no room this many times in a row: after the first time, log that is not needed is dropped.
const FULL_AFTER_LOOKS: u32 = 2;

/// What is known of the disk.
#[derive(Debug)]
pub(super) struct Health {
    /// The wish not to lead that was set.
    weight: u32,
    /// Appends and votes that are not written yet.
    waiting: u64,
    /// Since when none of them was done, if some wait.
    since: Option<u64>,
    hangs: bool,
    /// How often in a row there was no room.
    short: u32,
    /// How often in a row the node could not open its databases.
    starved: u32,
    /// Leadership is not handed over before.
    may_try_at: u64,
}

impl Health {
    pub(super) const fn new(weight: u32) -> Self {
        Self {
            weight,
            waiting: 0,
            since: None,
            hangs: false,
            short: 0,
            starved: 0,
            may_try_at: 0,
        }
    }

    /// Whether the disk was nearly full when it was last looked at.
    pub(super) const fn is_short(&self) -> bool {
        self.short > 0
    }

    const fn is_unable(&self) -> bool {
        self.hangs || self.short >= FULL_AFTER_LOOKS || self.starved >= FULL_AFTER_LOOKS
    }
}

impl Replica {
    /// Something is to be written.
    pub(super) fn note_work(&mut self, work: &Work) {
        if matches!(work, Work::Append { .. } | Work::HardState { .. }) {
            self.health.waiting += 1;
        }
    }

    /// Something was written.
    pub(super) fn note_stored(&mut self, stored: &Stored) {
        if matches!(stored, Stored::Appended { .. } | Stored::HardState { .. }) {
            self.health.waiting = self.health.waiting.saturating_sub(1);
            self.health.since = None;
        }
    }

    /// The node's wish not to lead has changed.
    pub(super) fn set_weight(&mut self, weight: u32) {
        self.health.weight = weight;
    }

    /// The data directory was looked at.
    pub(super) fn looked_at_disk(&mut self, now: u64, look: Look) {
        self.health.starved = match self.is_starved() {
            true => self.health.starved.saturating_add(1),
            false => 0,
        };
        match look {
            Look::Gone => {
                let directory = self.node.store.space.directory().display();
                let reason =
                    format!("the data directory {directory} was deleted under the running node");
                self.halt(now, reason);
            }
            Look::Short => {
                self.health.short = self.health.short.saturating_add(1);
                self.send_work(Work::GiveBack);
                if let Some(leadership) = &mut self.leadership {
                    leadership.reach.end();
                }
                // What is in the files after it need not be in the log. If one is under way, it says so itself.
                self.checkpoint();
            }
            Look::Enough => self.health.short = 0,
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

    /// For how long a write to the log may take.
    fn disk_patience_ms(&self) -> u64 {
        let timeout = self.raft.options().election_timeout_max_ms;
        timeout.saturating_mul(HANGS_AFTER_TIMEOUTS)
    }

    /// When it shows that the disk hangs, if it does; or when leadership is to be handed over.
    pub(super) fn disk_due_at(&self) -> Option<u64> {
        if self.health.is_unable() && self.raft.is_leader() {
            return Some(self.health.may_try_at);
        }
        let since = self.health.since.filter(|_| !self.health.hangs)?;
        Some(since.saturating_add(self.disk_patience_ms() + 1))
    }

    /// Says whether this node can write, and has another lead if it cannot.
    pub(super) fn watch_disk(&mut self, now: u64) {
        let patience = self.disk_patience_ms();
        let since = match self.health.waiting {
            0 => now,
            _ => *self.health.since.get_or_insert(now),
        };
        let hangs = now > since.saturating_add(patience);
        if hangs != std::mem::replace(&mut self.health.hangs, hangs) {
            if hangs {
                log::error!(
                    waiting_ms = now.saturating_sub(since);
                    "the disk does not answer: a write to the log is not done"
                );
            } else {
                log::info!("the disk answers again");
            }
        }
        // Others are told before this node hands over: if all disks fill up together, none does.
        let has_trouble = hangs || self.health.is_short() || self.health.starved > 0;
        let wish = self.health.weight.min(UNABLE - 1);
        self.raft
            .set_weight(if has_trouble { wish | UNABLE } else { wish });
        if !self.health.is_unable() || !self.raft.is_leader() || now < self.health.may_try_at {
            return;
        }
        if let Some(able) = self.able_peer(now) {
            log::warn!(
                to = able,
                reason = match (hangs, self.health.is_short()) {
                    (true, _) => "its disk hangs",
                    (_, true) => "its disk is full",
                    _ => "it is out of file descriptors or disk space",
                };
                "this node cannot write: it hands leadership over"
            );
            let pause = self.raft.options().transfer_timeout_ms.saturating_mul(2);
            self.health.may_try_at = now.saturating_add(pause);
            self.hand_over(now);
        }
    }

    /// A voter that has answered lately, and can write as far as it says.
    fn able_peer(&self, now: u64) -> Option<NodeId> {
        let patience = self.raft.options().election_timeout_max_ms;
        let members = self.raft.configuration()?;
        self.raft
            .peers()
            .filter(|peer| members.is_voter(peer.id) && peer.weight < UNABLE)
            // One that has not answered yet has said nothing.
            .filter(|peer| peer.matched > 0 && now <= peer.contact_at.saturating_add(patience))
            .min_by_key(|peer| peer.weight)
            .map(|peer| peer.id)
    }
}
