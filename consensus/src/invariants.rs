//! What holds after every call, whatever comes from outside.
//!
//! In a build with debug assertions each of these is checked after every event; other builds leave them out. A failure is
//! a bug of this crate, since no message, completion or number from a driver can cause one. What also needs peers that
//! follow the protocol can only be seen from above all nodes, by the simulator (`tests/simulator/invariants`).

use crate::action::State;
use crate::entry::{Index, NodeId, Term};
use crate::raft::Raft;
use crate::replication::progress::Progress;

/// The values that an event may raise and never lowers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PreviousState {
    term: Term,
    vote: Option<NodeId>,
    commit: Index,
    /// The last index of a leader.
    leader_last_index: Option<Index>,
}

impl Raft {
    /// What [`check`](Self::check) compares with.
    pub(crate) fn before(&self) -> PreviousState {
        PreviousState {
            term: self.hard.term,
            vote: self.hard.vote,
            commit: self.commit,
            leader_last_index: (self.state == State::Leader).then(|| self.log.last().index),
        }
    }

    /// Checks the node after something has happened to it.
    pub(crate) fn check(&self, before: PreviousState) {
        if cfg!(debug_assertions) {
            self.check_since(before);
            self.check_order();
            self.check_leadership();
        }
    }

    fn check_since(&self, before: PreviousState) {
        let same_term = self.hard.term == before.term;
        debug_assert!(self.hard.term >= before.term, "the term went back");
        debug_assert!(
            !same_term || before.vote.is_none() || self.hard.vote == before.vote,
            "a vote was changed within its term"
        );
        debug_assert!(self.commit >= before.commit, "the commit index went back");
        let leader_last_index = before
            .leader_last_index
            .filter(|_| same_term && self.state == State::Leader);
        debug_assert!(
            leader_last_index.is_none_or(|last| self.log.last().index >= last),
            "a leader has cut its own log"
        );
    }

    /// The order of the indexes.
    fn check_order(&self) {
        let last = self.log.last().index;
        self.log.check();
        debug_assert!(
            self.log.boundary().index <= self.applied,
            "entries were dropped that are not applied"
        );
        debug_assert!(
            self.applied <= self.apply_sent && self.apply_sent <= self.commit,
            "entries were applied that are not committed"
        );
        debug_assert!(
            self.leader_match <= last,
            "more is shared with the leader than the log holds"
        );
    }

    /// What only a leader has, no other node does.
    fn check_leadership(&self) {
        if self.state != State::Leader {
            debug_assert!(
                !self.serving
                    && self.progress.is_empty()
                    && self.uncommitted.is_empty()
                    && self.uncommitted_bytes == 0
                    && self.reads.len() == 0,
                "something is left of an earlier leadership"
            );
            return;
        }
        let last = self.log.last().index;
        debug_assert!(self.hard.vote == Some(self.options.id) && self.leader == self.hard.vote);
        debug_assert!(
            !self.serving || self.has_committed_in_term() && self.applied >= self.noop,
            "a leader serves before it has applied the first entry of its term"
        );
        debug_assert!(
            self.uncommitted.is_empty() == (self.uncommitted_bytes == 0),
            "the bytes of proposals are counted wrongly"
        );
        for progress in &self.progress {
            progress.check(last);
        }
    }

    /// Whether more than half of each set of voters hold the log up to `index`: counted in another way than the
    /// [quorum](crate::quorum) that decides it.
    pub(crate) fn is_held_by_quorum(&self, index: Index) -> bool {
        let holds = |voter: &&NodeId| match self.progress_of(**voter) {
            Some(progress) => progress.matched >= index,
            None => **voter == self.options.id && self.log.durable() >= index,
        };
        let configuration = self.configurations.current();
        [configuration.voter_ids(), configuration.outgoing_ids()]
            .iter()
            .all(|voters| {
                let holding = voters.iter().filter(holds).count();
                voters.is_empty() || holding > voters.len() / 2
            })
    }
}

impl Progress {
    /// Checks what a leader whose log ends at `last` knows about this peer.
    fn check(&self, last: Index) {
        debug_assert!(
            self.matched < self.next && self.next <= last.saturating_add(1),
            "a peer is sent entries that it holds, or that do not exist"
        );
        debug_assert!(
            self.is_inflight_consistent(),
            "what is on its way to a peer is counted wrongly"
        );
    }
}
