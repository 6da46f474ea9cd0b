//! How much of the log is kept, and for whom.
//!
//! What the database files do not hold yet has to stay, back to an [anchor](crate::storage::anchors). Everything before that is kept for
//! others only, and each has a bound:
//!
//! | for | what is kept | the bound |
//! |---|---|---|
//! | a member in touch that is behind | what it lacks | [`log_bytes`](crate::Options::log_bytes) |
//! | one that may come back soon | the last entries, however few bytes they are | the same, and a number of entries |
//! | one that is sent a snapshot | what comes after the snapshot | the same, and as many bytes as the stream has had |
//! | the [backup](crate::backup) | on the leader, what it has not uploaded yet | [`log_bytes`](crate::Options::log_bytes) |
//!
//! The one for snapshots is so that a snapshot of any size can be sent while others write, and a receiver that stands still keeps
//! nothing for long. One that takes pages more slowly than new ones are written would not catch up with the log either.
//!
//! Before a [deleted database](super::purge_deleted) nothing is kept for a member that is not in touch, and every node keeps what the
//! backup lacks.
//!
//! On a disk that is [nearly full](crate::storage::disk_space) the log is dropped as far as no member in touch needs it, however
//! short it is then.

use ferrolite_consensus::{Index, PeerMode};

use super::Replica;
use crate::databases::checkpoint::Job;
use crate::storage::log_writer::Work;
use crate::storage::membership;
use crate::storage::snapshot::ChunkRead;

/// A snapshot that is being sent.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sending {
    /// The log from here on is kept.
    index: Index,
    /// How far the stream has been read.
    bytes: u64,
}

impl Replica {
    /// A chunk of a snapshot was read, and is about to be sent.
    pub(super) fn note_sending(&mut self, chunk: &ChunkRead) {
        let sending = self.files.sending.entry(chunk.id).or_insert(Sending {
            index: chunk.index,
            bytes: 0,
        });
        let end = chunk.offset.saturating_add(chunk.data.len() as u64);
        sending.bytes = sending.bytes.max(end);
    }

    /// The files hold everything up to `done`, and what comes after it reaches back to `keep`: the log is dropped as far
    /// as no other node needs it.
    pub(super) fn purge(&mut self, now: u64, done: Index, keep: Index) {
        self.revoke_snapshots();
        let kept_for_snapshots = self
            .files
            .sending
            .values()
            .map(|sending| sending.index)
            .min();
        let kept_for_snapshots = kept_for_snapshots.unwrap_or(Index::MAX);
        let done = done.min(keep.saturating_sub(1));
        // After damage the files may hold more than the log, which gets again what it has lost.
        let has = self.raft.last_index();
        let can_go = done.min(kept_for_snapshots).min(has);
        let excess = self.excess_limit();
        let unwanted = can_go.min(self.wanted_by_peers(now).max(excess));
        let backed_up = self.node.store.backup_hold.truncation_limit();
        let mut limit = if self.health.is_short() {
            unwanted
        } else {
            let held = self.raft.is_leader().then_some(backed_up);
            let wish = self.raft.purge_limit().min(held.unwrap_or(Index::MAX));
            can_go.min(wish.max(excess))
        };
        let erasable = match self.erasure.ignores_backup() {
            true => unwanted,
            false => unwanted.min(backed_up),
        };
        let (can, will) = (erasable.saturating_add(1), limit.saturating_add(1));
        let erases = self.files.log_reset_after.is_none() && self.erasure.wants(can, will);
        if erases {
            limit = erasable.max(limit);
        }
        if limit < self.node.store.log.first_index() && !erases {
            return;
        }
        let known: Vec<_> = self
            .files
            .configurations
            .iter()
            .filter(|(index, _)| *index <= limit)
            .cloned()
            .collect();
        if let Err(error) = membership::keep(self.node.store.directory(), &known) {
            // That the disk is full has been said, and this is tried again.
            if !error.is_full() {
                log::error!(error:%; "the log is not shortened");
            }
            return;
        }
        debug_assert!(
            limit < keep && limit <= self.node.store.mark.done(),
            "what the files lack stays in the log"
        );
        let first = limit.saturating_add(1);
        if erases {
            self.erasure.begun();
            self.send_work(Work::Erase { first });
        } else {
            self.send_work(Work::Purge { first });
        }
    }

    /// Lets go of snapshots whose receivers do not keep up; the consensus begins others for them.
    fn revoke_snapshots(&mut self) {
        let log = &self.node.store.log;
        let wish = if self.health.is_short() {
            0
        } else {
            self.files.log_bytes
        };
        let given_up: Vec<u64> = self
            .files
            .sending
            .iter()
            .filter(|(_, sending)| {
                let kept = log.bytes_from(sending.index.saturating_add(1));
                kept > sending.bytes.saturating_add(wish)
            })
            .map(|(id, _)| *id)
            .collect();
        for id in given_up {
            log::warn!(
                "a node takes a snapshot more slowly than others write; it is begun again, so that the log need not be kept"
            );
            self.files.sending.remove(&id);
            self.send_job(Job::CloseSnapshot(id));
        }
    }

    /// The last entry that all members in touch have.
    fn wanted_by_peers(&self, now: u64) -> Index {
        let patience = self.raft.options().election_timeout_max_ms;
        let in_touch = |contact_at: u64| now <= contact_at.saturating_add(patience);
        self.raft
            .peers()
            .filter(|peer| in_touch(peer.contact_at))
            // What those need that are sent a snapshot is counted by its stream.
            .filter(|peer| !matches!(peer.mode, PeerMode::Snapshot { .. }))
            .map(|peer| peer.matched)
            .min()
            .unwrap_or(Index::MAX)
    }

    /// The last entry that is more than [`log_bytes`](crate::Options::log_bytes) away from the log's end.
    fn excess_limit(&self) -> Index {
        let log = &self.node.store.log;
        let (first, mut index) = (log.first_index(), log.last_index());
        // With the records' headers, so it is never less than what is counted below.
        if log.bytes_from(first) <= self.files.log_bytes {
            return 0;
        }
        let mut bytes = 0_u64;
        while index >= first {
            // An entry that cannot be looked at is damaged; what is before it is kept for its repair.
            let Ok(len) = log.payload_len(index) else {
                return 0;
            };
            bytes = bytes.saturating_add(len.into());
            if bytes > self.files.log_bytes {
                return index;
            }
            index -= 1;
        }
        0
    }

    /// The log begins with `first` now: of the configurations before it only the last is needed.
    pub(super) fn drop_configurations(&mut self, first: Index) {
        let before = self
            .files
            .configurations
            .partition_point(|(index, _)| *index < first);
        self.files.configurations.drain(..before.saturating_sub(1));
    }
}
