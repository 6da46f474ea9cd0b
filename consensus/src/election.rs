//! Leader election (paper §5.2, §5.4.1) with PreVote and CheckQuorum (dissertation §9.6, §4.2.3).
//!
//! When its randomized election timeout expires, a node first runs a pre-vote. A pre-vote changes no term, so a node
//! that returns from a partition does not disrupt the cluster. If a quorum grants the pre-vote, the node increments its
//! term, votes for itself and requests votes. It becomes leader when a quorum has voted for it. Its own vote counts
//! only after it is persisted.
//!
//! A voter handles a request for term *t* as follows:
//!
//! | condition | pre-vote | vote |
//! |---|---|---|
//! | *t* is below the voter's term | rejected with the voter's term | rejected with the voter's term |
//! | *t* equals the voter's term | rejected with the voter's term | as below, unless it voted for another node or knows the leader |
//! | leader contact within the minimum election timeout, and no transfer | rejected | ignored |
//! | the candidate's log is less up to date than the voter's log or claim | rejected | rejected, but the voter adopts *t* |
//! | the voter is saving its term or vote | rejected | |
//! | the voter has the lower ID and an equal log, and awaits the response to its own pre-vote for *t* | rejected | |
//! | otherwise | granted; no state changes | granted after term and vote are persisted |
//!
//! The third row is *leader stickiness*, on which leases depend. A node that has just started behaves as if it had
//! leader contact, because it may have had contact just before the restart. Conversely, a leader steps down if no
//! quorum has responded within the maximum election timeout. Stepping down does not clear the vote of the term.
//!
//! Without the sixth row, two nodes whose pre-votes cross would both win them, and then split the votes. On slow links that is common.
//!
//! A follower that gets [batches](crate::replication::batching) usually lacks the last entries of a failed leader, and cannot win. A
//! voter that rejects its pre-vote only for that reason stands in its place, without waiting for its own timeout.
//!
//! # Slow disks
//!
//! An election takes two syncs, which may be far longer than the timeout. It is therefore not abandoned when a timer expires, but only
//! when a quorum grants the next pre-vote: until then, a candidate keeps counting its votes. A node that is saving its term or vote
//! neither starts nor grants a pre-vote (the fifth row), and its timer restarts when the save completes. The next election thus begins
//! only once a quorum has finished its syncs for this one. No timeout has to grow, and a hung disk delays no quorum of other nodes.

use alloc::collections::BTreeMap;

use crate::action::{State, TransferOutcome};
use crate::configuration::Member;
use crate::entry::{EntryKind, NodeId, Position, Term};
use crate::message::Body;
use crate::quorum::VoteResult;
use crate::raft::Raft;
use bytes::Bytes;

/// Weights above this value do not lengthen the election timeout further.
const MAX_WEIGHT: u32 = 8;
/// The weight of a voter that is being removed, which lets the others go first. Their pre-votes do not need it, so on slow disks they
/// would stand beside it in every term and split the votes.
const LEAVER_WEIGHT: u32 = 3 * MAX_WEIGHT;
/// Voters that stand in for a candidate do so in turns, this many per heartbeat interval.
const TURNS_PER_HEARTBEAT: u64 = 10;

impl Raft {
    /// Restarts the election timer with a new random timeout.
    pub(crate) fn reset_election_timer(&mut self) {
        let minimum = self.options.election_timeout_min_ms;
        let range = self.options.election_timeout_max_ms.saturating_sub(minimum);
        let is_voter = self.configurations.current().is_voter(self.options.id);
        let weight = match !is_voter && self.can_campaign() {
            true => LEAVER_WEIGHT,
            false => self.options.weight.min(MAX_WEIGHT),
        };
        let weight_delay = range.saturating_mul(u64::from(weight)) / 4;
        self.election_timeout_ms = minimum
            .saturating_add(self.random.up_to(range))
            .saturating_add(weight_delay);
        self.restart_election_timer();
    }

    /// Restarts the election timer with its current timeout.
    pub(crate) const fn restart_election_timer(&mut self) {
        self.election_at = self.now.saturating_add(self.election_timeout_ms);
    }

    /// Returns whether this node may start an election. It must belong to a cluster, have an intact log, and be a voter
    /// in a configuration that may still be active somewhere.
    ///
    /// That configuration can be older than the latest one. A voter that has received the entry that removes it may be
    /// the only node with a sufficiently up-to-date log, and must then lead until that entry is committed (dissertation
    /// §4.2.2). It does not count its own vote in that election.
    ///
    /// A node whose ID now belongs to another incarnation never campaigns, because it would be counted as that
    /// incarnation.
    pub(crate) fn can_campaign(&self) -> bool {
        let id = self.options.id;
        let is_own = |member: &Member| member.accepts(self.options.incarnation);
        let current = self.configurations.current().member(id);
        let is_replaced = !current.is_none_or(is_own);
        let mut active = self.configurations.possibly_active(self.commit);
        let is_voter = active.any(|it| it.is_voter(id) && it.member(id).is_some_and(is_own));
        // At `Term::MAX` the term cannot be incremented, and the vote for it may already be cast.
        let has_next_term = self.hard.term < Term::MAX;
        has_next_term
            && self.hard.cluster != 0
            && self.hard.claim.is_none()
            && !self.is_installing()
            && !is_replaced
            && is_voter
    }

    pub(crate) fn on_election_timeout(&mut self) {
        self.leader = None;
        self.leader_seen_at = None;
        self.reset_election_timer();
        self.pre_votes.clear();
        if !self.can_campaign() {
            self.state = State::Follower;
        } else if !self.saves.is_writing() {
            self.pre_campaign();
        }
        self.announce();
    }

    fn pre_campaign(&mut self) {
        if self.state != State::Candidate {
            self.state = State::PreCandidate;
        }
        self.metrics.pre_elections = self.metrics.pre_elections.saturating_add(1);
        self.pre_votes.insert(self.options.id, true);
        self.announce();
        let term = self.hard.term.saturating_add(1);
        self.request_votes(term, true, false);
        self.count_pre_votes();
    }

    /// Increments the term and requests votes.
    pub(crate) fn campaign(&mut self, transfer: bool) {
        self.enter_term(self.hard.term.saturating_add(1));
        self.hard.vote = Some(self.options.id);
        self.saves.mark_dirty();
        self.state = State::Candidate;
        self.leader = None;
        self.leader_seen_at = None;
        self.metrics.elections = self.metrics.elections.saturating_add(1);
        self.clear_votes();
        self.reset_election_timer();
        self.announce();
        self.note_transfer(self.hard.term, transfer);
        self.request_votes(self.hard.term, false, transfer);
    }

    fn clear_votes(&mut self) {
        self.votes.clear();
        self.pre_votes.clear();
    }

    fn note_transfer(&mut self, term: Term, transfer: bool) {
        if transfer {
            self.metrics.transfer_term = term;
        }
    }

    fn request_votes(&mut self, term: Term, pre: bool, transfer: bool) {
        let last = self.log.last();
        let id = self.options.id;
        let configuration = self.configurations.current();
        let voters: alloc::vec::Vec<NodeId> = configuration
            .voter_ids()
            .iter()
            .chain(
                configuration
                    .outgoing_ids()
                    .iter()
                    .filter(|id| !configuration.voter_ids().contains(id)),
            )
            .copied()
            .filter(|&voter| voter != id)
            .collect();
        for voter in voters {
            let body = Body::VoteRequest {
                last,
                pre,
                transfer,
            };
            if pre {
                self.send_immediately(voter, term, body);
            } else {
                self.send(voter, body);
            }
        }
    }

    /// Returns whether leader stickiness applies: the last leader contact is so recent that the leader may hold a
    /// lease.
    fn has_recent_leader(&self) -> bool {
        let leader_seen_at = if self.state == State::Leader {
            Some(self.quorum_contact())
        } else {
            self.leader_seen_at
        };
        leader_seen_at
            .is_some_and(|at| self.now < at.saturating_add(self.options.election_timeout_min_ms))
    }

    /// Returns the position that candidates' logs are compared with: the end of the log, or the claim if that is
    /// greater.
    fn vote_position(&self) -> Position {
        self.log
            .last()
            .max(self.hard.claim.unwrap_or(Position::ZERO))
    }

    /// Returns whether the pre-vote of `from` has crossed an equally good one of this node, which has the lower ID.
    fn has_precedence(&self, from: NodeId, term: Term, last: Position) -> bool {
        !self.pre_votes.is_empty()
            && self.options.id < from
            && (term, last) == (self.hard.term.saturating_add(1), self.log.last())
            && self.configurations.current().is_voter(from)
            && !self.pre_votes.contains_key(&from)
    }

    /// Advances the election timer, unless it has already expired since the last leader contact. Other voters may do the same, so
    /// they take turns by weight and ID, which keeps them from splitting the votes.
    fn stand_in_for(&mut self, candidate: NodeId) {
        let (Some(leader), own) = (self.leader, self.options.id) else {
            return;
        };
        let voters = self.configurations.current().voter_ids().iter();
        let rivals = voters.filter(|id| ![own, leader, candidate].contains(id));
        let weight = u64::from(self.options.weight.min(MAX_WEIGHT));
        let turns: u64 = rivals.map(|id| weight + u64::from(*id < own)).sum();
        let delay_ms = turns.saturating_mul(self.options.heartbeat_ms) / TURNS_PER_HEARTBEAT;
        self.election_at = self.election_at.min(self.now.saturating_add(delay_ms));
    }

    pub(crate) fn on_vote_request(
        &mut self,
        from: NodeId,
        term: Term,
        last: Position,
        pre: bool,
        transfer: bool,
    ) {
        let leader_is_active = self.has_recent_leader() && !transfer;
        if pre {
            let is_open = term > self.hard.term && !leader_is_active && self.saves.is_clean();
            let is_behind = last < self.vote_position();
            let granted = is_open && !is_behind && !self.has_precedence(from, term, last);
            if is_open && is_behind {
                self.stand_in_for(from);
            }
            let response_term = if granted { term } else { self.hard.term };
            self.send_immediately(from, response_term, Body::VoteResponse { pre, granted });
            return;
        }
        if term < self.hard.term {
            self.send(
                from,
                Body::VoteResponse {
                    pre,
                    granted: false,
                },
            );
            return;
        }
        self.note_transfer(term, transfer);
        if term > self.hard.term {
            if leader_is_active {
                return;
            }
            self.become_follower(term, None);
        }
        let free = match self.hard.vote {
            Some(candidate) => candidate == from,
            None => self.leader.is_none(),
        };
        let granted = free && last >= self.vote_position();
        if granted {
            self.metrics.votes_granted = self.metrics.votes_granted.saturating_add(1);
            if self.hard.vote.is_none() {
                self.hard.vote = Some(from);
                self.saves.mark_dirty();
            }
            self.reset_election_timer();
            self.await_successor(from);
        }
        self.send(from, Body::VoteResponse { pre, granted });
    }

    pub(crate) fn on_vote_response(&mut self, from: NodeId, term: Term, pre: bool, granted: bool) {
        // A granted pre-vote carries the term of the proposed election.
        if term != self.hard.term.saturating_add(u64::from(pre && granted)) {
            return;
        }
        if pre && !self.pre_votes.is_empty() {
            self.pre_votes.insert(from, granted);
            self.count_pre_votes();
        } else if !pre && self.state == State::Candidate {
            self.votes.insert(from, granted);
            self.count_votes();
        }
    }

    fn tally(&self, votes: &BTreeMap<NodeId, bool>) -> VoteResult {
        let configuration = self.configurations.current();
        configuration.vote_result(|id| votes.get(&id).copied())
    }

    /// Changes state if the pre-vote is decided. A candidate that loses it may still win its current election.
    fn count_pre_votes(&mut self) {
        match self.tally(&self.pre_votes) {
            VoteResult::Won => self.campaign(false),
            VoteResult::Lost if self.state == State::PreCandidate => {
                self.become_follower(self.hard.term, None)
            }
            _ => {}
        }
    }

    /// Changes the state of a candidate if its election is decided.
    pub(crate) fn count_votes(&mut self) {
        match self.tally(&self.votes) {
            VoteResult::Won if self.saves.is_clean() => self.become_leader(),
            VoteResult::Lost => self.become_follower(self.hard.term, None),
            _ => {}
        }
    }

    fn enter_term(&mut self, term: Term) {
        self.hard.term = term;
        self.hard.vote = None;
        self.saves.mark_dirty();
        self.leader_match = 0;
        self.seen_seq = 0;
        self.acked = 0;
        self.answered = 0;
        self.term_leader = None;
    }

    /// Becomes a follower in `term`, which must not be below the current term. The vote is kept if the term is
    /// unchanged.
    pub(crate) fn become_follower(&mut self, term: Term, leader: Option<NodeId>) {
        if term > self.hard.term {
            self.enter_term(term);
            self.leader = None;
        }
        if self.state != State::Follower {
            self.leave_leadership();
            self.state = State::Follower;
            self.clear_votes();
            self.leader = None;
            self.reset_election_timer();
        }
        if leader.is_some() {
            self.leader = leader;
        }
        self.announce();
        self.check_transfer_outcome();
    }

    fn become_leader(&mut self) {
        self.metrics.elections_won = self.metrics.elections_won.saturating_add(1);
        self.state = State::Leader;
        self.leader = Some(self.options.id);
        self.clear_votes();
        self.incoming = None;
        self.progress.clear();
        self.reads.restart();
        self.batches.restart();
        self.refresh_progress();
        self.noop = self.log.last().index.saturating_add(1);
        self.announce();
        self.end_transfer(TransferOutcome::Failed);
        self.append_own(EntryKind::Noop, Bytes::new());
        self.begin_round();
    }

    /// Clears all leader-only state. Does nothing on other nodes.
    pub(crate) fn leave_leadership(&mut self) {
        if self.state != State::Leader {
            return;
        }
        self.serving = false;
        while let Some(progress) = self.progress.pop() {
            self.close_stream(progress.open_stream());
        }
        self.uncommitted.clear();
        self.uncommitted_bytes = 0;
        self.leader_seen_at = None;
        self.fail_reads();
    }

    /// Returns the latest time by which a quorum had responded. This node counts as responding now.
    pub(crate) fn quorum_contact(&self) -> u64 {
        self.quorum_reached(self.now, |progress| progress.contact_at)
    }

    /// CheckQuorum: steps down if no quorum responds, so that clients look for the new leader.
    pub(crate) fn check_quorum(&mut self) {
        let limit = self
            .quorum_contact()
            .saturating_add(self.options.election_timeout_max_ms);
        if self.now > limit {
            self.metrics.quorum_lost = self.metrics.quorum_lost.saturating_add(1);
            self.become_follower(self.hard.term, None);
        }
    }
}
