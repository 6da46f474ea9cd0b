//! The replica's part in follower reads: decides when a follower may open a database, and handles freshness queries.
//!
//! A follower with readers or change feeds tells its leader, which then sends it no [batches](ferrolite_consensus::Batching).

use ferrolite_consensus::{Configuration, Index, NodeId};
use tokio::sync::oneshot;

use super::Replica;
use crate::databases::checkpoint::Job;
use crate::databases::follower_reads::{Attached, Follow, Unopened};
use crate::messages::{FreshnessMessage, PeerMessage};

/// How long a leader remembers that a follower has readers. The follower repeats that twice as often.
const READERS_MS: u64 = 1000;

impl Replica {
    /// Tells the leader, which has just sent entries, if clients of this node wait for them.
    pub(super) fn announce_readers(&mut self, now: u64, leader: NodeId) {
        if now >= self.announce_readers_at
            && (!self.node.following.is_empty() || self.node.journal.readers.has_any())
            && self.is_upgraded()
        {
            self.announce_readers_at = now.saturating_add(READERS_MS / 2);
            self.messages
                .push((leader, PeerMessage::Freshness(FreshnessMessage::HasReaders)));
        }
    }

    /// Whether every member knows the messages of the second cluster version.
    fn is_upgraded(&self) -> bool {
        let version = self
            .raft
            .configuration()
            .map(Configuration::cluster_version);
        version > Some(Configuration::FIRST_CLUSTER_VERSION)
    }

    /// Handles a request to read a database on this follower.
    pub(super) fn follow_database(
        &mut self,
        name: String,
        reply_to: oneshot::Sender<Result<Attached, Unopened>>,
    ) {
        let generation = self.node.following.generation();
        let Some(generation) = generation.filter(|_| self.can_be_followed()) else {
            // Its client may have stopped waiting.
            drop(reply_to.send(Err(Unopened::NotNow)));
            return;
        };
        self.send_job(Job::Follow(Follow {
            name,
            to: self.applied_in_log(),
            generation,
            reply_to,
        }));
    }

    /// Whether the database files plus the applied entries form a state that the cluster was in, and that is not older
    /// than a state that this node has served.
    fn can_be_followed(&self) -> bool {
        self.phase().is_none()
            && self.spare_view().is_none()
            && self.halted.is_none()
            // After a snapshot, the files are ahead of the applied index until the log catches up.
            && self.node.store.mark.target() <= self.applied_in_log()
            && self.node.store.unexamined().is_none()
            // Data that was read here while this node was the leader must not disappear when it becomes a follower.
            && self.read_through <= self.applied
    }

    /// Allows databases to be opened for stale reads.
    pub(super) fn admit_followers(&mut self) {
        self.read_through = self.read_through.max(self.committed);
        if self.halted.is_none() && !self.stopping {
            self.node.following.admit();
        }
    }

    /// Ends stale reads, because nothing more will be applied.
    pub(super) fn end_following(&mut self) {
        self.node.following.close_all();
        self.node.following.end();
    }

    /// Records the freshness that a leader learns from its own heartbeats, so that it needs no query even after losing
    /// leadership.
    pub(super) fn note_freshness(&mut self) {
        let confirmed = self.raft.confirmed_at();
        if let Some(at) = confirmed.filter(|_| confirmed != self.confirmed_at) {
            let at = self.node.lease.instant(at);
            self.node.freshness.note(at, self.raft.commit());
        }
        self.confirmed_at = confirmed;
    }

    /// Sends the leader a freshness query for a reader.
    pub(super) fn ask_freshness(&mut self, number: u64) {
        if let Some(leader) = self.leader.filter(|leader| *leader != self.node.id) {
            let standing = self.is_upgraded().then(|| self.raft.standing());
            let question = FreshnessMessage::Question { number, standing };
            self.messages
                .push((leader, PeerMessage::Freshness(question)));
        }
    }

    /// Handles a peer's query or response.
    pub(super) fn peer_freshness(&mut self, now: u64, from: NodeId, message: FreshnessMessage) {
        match message {
            FreshnessMessage::HasReaders => {
                self.raft.expedite(from, now.saturating_add(READERS_MS))
            }
            FreshnessMessage::Question { number, standing } => {
                self.raft.expedite(from, now.saturating_add(READERS_MS));
                match standing.and_then(|it| self.raft.read_index_for(from, it)) {
                    Some(commit) => self.answer_question(from, number, commit),
                    None => self.question(now, from, number),
                }
            }
            FreshnessMessage::Answer { number, commit } => {
                if !self.node.read_index.answered(number, commit) {
                    self.node.freshness.answered(number, commit);
                }
            }
            FreshnessMessage::WhichDomain => {
                let domain = PeerMessage::Freshness(self.roles.own_domain());
                self.messages.push((from, domain));
            }
            FreshnessMessage::Domain(domain) => self.roles.note_domain(from, domain),
        }
    }

    /// Responds to a freshness query with a commit index that was confirmed after the query arrived.
    pub(super) fn answer_question(&mut self, to: NodeId, number: u64, commit: Index) {
        // Otherwise the follower would learn of the commit only with the next message, possibly the next heartbeat.
        self.raft.send_commit(to);
        if !self.has_replicated(to, commit) {
            self.requests.awaited_commits.insert(to, commit);
        }
        let answer = FreshnessMessage::Answer { number, commit };
        self.messages.push((to, PeerMessage::Freshness(answer)));
    }

    /// Sends a follower the commit index that its readers wait for, once it has acknowledged those entries.
    pub(super) fn send_awaited_commit(&mut self, peer: NodeId) {
        let awaited = self.requests.awaited_commits.get(&peer);
        if awaited.is_some_and(|commit| self.has_replicated(peer, *commit)) {
            self.requests.awaited_commits.remove(&peer);
            self.raft.send_commit(peer);
        }
    }

    fn has_replicated(&self, peer: NodeId, index: Index) -> bool {
        let mut peers = self.raft.peers();
        peers.any(|it| it.id == peer && it.matched >= index)
    }
}
