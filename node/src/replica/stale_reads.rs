//! Stale reads, as far as the replica has to do with them: whether a database may be opened for them now, and how far the
//! cluster is.

use ferrolite_consensus::{Index, NodeId};
use tokio::sync::oneshot;

use super::Replica;
use crate::databases::checkpoint::Job;
use crate::databases::follower_reads::{Attached, Follow, Unopened};
use crate::messages::{FreshnessMessage, PeerMessage};

impl Replica {
    /// A client wants to read a database here, though this node does not lead.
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

    /// Whether the database files, with what is applied, are a state that the cluster was in, and none that this node has
    /// been ahead of.
    fn can_be_followed(&self) -> bool {
        self.phase().is_none()
            && self.halted.is_none()
            // After a snapshot the files hold more than is applied, until that has come too.
            && self.node.store.mark.target() <= self.applied_in_log()
            && self.node.store.unexamined().is_none()
            // What was read here while this node led is not to be gone when it follows.
            && self.read_through <= self.applied
    }

    /// From now on databases may be opened for stale reads.
    pub(super) fn admit_followers(&mut self) {
        self.read_through = self.read_through.max(self.committed);
        if self.halted.is_none() && !self.stopping {
            self.node.following.admit();
        }
    }

    /// Nothing more will be applied.
    pub(super) fn end_following(&mut self) {
        self.node.following.close_all();
        self.node.following.end();
    }

    /// A leader learns from its own heartbeats how far the cluster is, so that it need not ask, even after it has lost leadership.
    pub(super) fn note_freshness(&mut self) {
        let confirmed = self.raft.confirmed_at();
        if let Some(at) = confirmed.filter(|_| confirmed != self.confirmed_at) {
            let at = self.node.lease.instant(at);
            self.node.freshness.note(at, self.raft.commit());
        }
        self.confirmed_at = confirmed;
    }

    /// A reader wants to know how far the cluster is.
    pub(super) fn ask_freshness(&mut self, number: u64) {
        let leader = self.leader.filter(|leader| *leader != self.node.id);
        if let Some(leader) = leader.filter(|leader| self.node.freshness.can_ask(*leader)) {
            let question = FreshnessMessage::Question { number };
            self.messages
                .push((leader, PeerMessage::Freshness(question)));
        }
    }

    /// A peer has asked the same, or answered.
    pub(super) fn peer_freshness(&mut self, now: u64, from: NodeId, message: FreshnessMessage) {
        match message {
            FreshnessMessage::Question { number } => self.question(now, from, number),
            FreshnessMessage::Answer { number, commit } => {
                self.node.freshness.answered(number, commit)
            }
            FreshnessMessage::WhichDomain => {
                let domain = PeerMessage::Freshness(self.roles.own_domain());
                self.messages.push((from, domain));
            }
            FreshnessMessage::Domain(domain) => self.roles.note_domain(from, domain),
        }
    }

    /// It is certain that the cluster had committed `commit` after the question came.
    pub(super) fn answer_question(&mut self, to: NodeId, number: u64, commit: Index) {
        // A follower hears of a commit with the next message, which may take until the next heartbeat.
        self.raft.tell_commit(to);
        let answer = FreshnessMessage::Answer { number, commit };
        self.messages.push((to, PeerMessage::Freshness(answer)));
    }
}
