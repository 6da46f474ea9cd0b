//! Debug assertions for the invariants of a single node.
//!
//! Builds with debug assertions check these after every event. A failure is a bug in this crate: no message or driver
//! input can cause one. Invariants that span nodes, and so depend on correct peers, are checked by the simulator
//! (`tests/simulator/invariants`).

use crate::action::State;
use crate::entry::{Index, NodeId, Term};
use crate::raft::Raft;
use crate::replication::progress::Progress;

/// The monotonic values of a node, recorded before an event.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PreviousState {
    term: Term,
    vote: Option<NodeId>,
    commit: Index,
    /// The last log index, if the node was the leader.
    leader_last_index: Option<Index>,
}

impl Raft {
    /// Records the values that [`check`](Self::check) compares against.
    pub(crate) fn before(&self) -> PreviousState {
        PreviousState {
            term: self.hard.term,
            vote: self.hard.vote,
            commit: self.commit,
            leader_last_index: (self.state == State::Leader).then(|| self.log.last().index),
        }
    }

    /// Asserts the invariants after an event.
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

    /// Asserts the ordering of the indexes.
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

    /// Asserts that a leader's state is consistent, and that other nodes have no leader-only state.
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

    /// Returns whether a majority of each voter set holds the log up to `index`. Deliberately computed independently of
    /// [`quorum`](crate::quorum), whose result it checks.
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
    /// Asserts that this progress is consistent with a leader's log that ends at `last`.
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
