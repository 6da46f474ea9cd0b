//! Linearizable reads by ReadIndex or lease (paper §8, dissertation §6.4), and heartbeat rounds.
//!
//! A read needs no log entry. It may be served at the commit index from the time it began, provided that no other
//! leader had committed anything by then. Two conditions ensure this:
//!
//! 1. The leader has committed an entry of its own term, so its commit index covers everything that earlier leaders
//!    committed.
//! 2. The node was still the leader at some time *after* the read began.
//!
//! **ReadIndex** establishes the second condition with a *round*: a numbered heartbeat that a quorum acknowledges. A
//! round cannot confirm a read that began after it, so reads that arrive during a round are batched into the next. Under load, most
//! rounds are *narrow*: they go only to the peers that [a quorum needs](crate::replication::batching).
//!
//! **Appends** prove the same, if they were sent after the read began: a response names the last append that the follower has received in
//! this term. No round starts for a read that such appends already cover. Their responses wait for the followers' disks, so the leader
//! relies on them only while they are about as quick as rounds. If they stall, the next regular heartbeat confirms the read.
//!
//! A **follower's query** is evidence too: it shows that its sender had seen no later term when its reads began. Where the two nodes are
//! a quorum, as with three voters, the leader [answers](Raft::read_index_for) without a round.
//!
//! A **lease** avoids the round. After the start of an acknowledged round, leader stickiness (see `election.rs`)
//! prevents another election for the minimum election timeout. `TimeoutNow` overrides stickiness, so a leader that has
//! sent it uses no lease for the rest of its term.
//!
//! An [idle](Raft::set_idle) cluster needs neither reads nor a lease; its heartbeats only have to prevent elections.
//! They are sent less often, and most repeat the last round number, to which followers do not respond again. This
//! minimizes wakeups on all nodes.

use alloc::collections::VecDeque;

use crate::action::{Action, ReadError, State};
use crate::entry::{Incarnation, Index, NodeId, Term};
use crate::message::Body;
use crate::quorum::VoteResult;
use crate::raft::Raft;
use crate::replication::progress::{Mode, Progress};

/// Maximum number of unconfirmed rounds whose start time is recorded. A leader without a quorum steps down long before
/// reaching it. An evicted round can still confirm its reads, but does not extend the lease.
const MAX_STARTED_ROUNDS: usize = 1024;

/// Number of heartbeats per minimum election timeout while idle.
const IDLE_HEARTBEATS_PER_TIMEOUT: u64 = 3;
/// Number of idle heartbeats that repeat a round number before a new round starts.
const MAX_ROUND_REPEATS: u32 = 6;

/// What a follower sends with its query for a read index. See [`Raft::read_index_for`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Standing {
    /// Its current term.
    pub term: Term,
    /// Its incarnation. Another one may have forgotten a later term.
    pub incarnation: Incarnation,
}

/// A read, and the first round and the first append that follow it.
#[derive(Debug)]
struct Read {
    token: u64,
    index: Index,
    round: u64,
    seq: u64,
}

/// Pending reads and heartbeat rounds.
#[derive(Debug, Default)]
pub(crate) struct ReadIndexQueue {
    /// Tokens of reads that wait for the leader's first commit in its term.
    awaiting_commit: VecDeque<u64>,
    /// Reads that wait for a quorum, oldest first.
    pending: VecDeque<Read>,
    /// The latest round.
    round: u64,
    /// Number of heartbeats that have repeated `round`.
    repeats: u32,
    /// Unconfirmed rounds and their start times.
    started: VecDeque<(u64, u64)>,
    /// Start time of the latest confirmed round.
    confirmed_at: Option<u64>,
    /// The sequence number and start time of the append that is being timed.
    timed: Option<(u64, u64)>,
    /// How long a quorum took to respond to the latest confirmed round, and to the latest timed append.
    round_ms: u64,
    append_ms: u64,
    /// Whether `TimeoutNow` was sent in this term, which disables the lease.
    lease_forfeited: bool,
}

impl ReadIndexQueue {
    /// Returns the number of pending reads.
    pub(crate) fn len(&self) -> usize {
        self.awaiting_commit
            .len()
            .saturating_add(self.pending.len())
    }

    /// Returns the number of unconfirmed rounds.
    pub(crate) fn rounds(&self) -> usize {
        self.started.len()
    }

    /// The latest round.
    pub(crate) const fn round(&self) -> u64 {
        self.round
    }

    /// Resets the state for a new leadership term. Earlier rounds and leases are invalid.
    pub(crate) fn restart(&mut self) {
        *self = Self::default();
    }

    pub(crate) const fn forfeit_lease(&mut self) {
        self.lease_forfeited = true;
    }

    /// Starts to time an append, unless an earlier one is being timed.
    pub(crate) fn time_append(&mut self, seq: u64, now: u64) {
        self.timed.get_or_insert((seq, now));
    }

    /// Whether all rounds are confirmed, and the latest took less than `limit_ms`.
    pub(crate) fn are_rounds_within(&self, limit_ms: u64) -> bool {
        self.started.is_empty() && self.round_ms < limit_ms
    }

    /// Whether appends take at most twice as long as rounds, within the resolution of the clock.
    fn are_appends_quick(&self, now: u64) -> bool {
        let waited_ms = self.timed.map_or(0, |(_, at)| now.saturating_sub(at));
        self.append_ms.max(waited_ms) <= self.round_ms.saturating_mul(2).saturating_add(1)
    }
}

impl Raft {
    pub(crate) fn on_read(&mut self, token: u64) {
        if self.state != State::Leader {
            self.fail_read(token, ReadError::NotLeader);
        } else if self.reads.len() >= self.options.max_pending_reads {
            self.fail_read(token, ReadError::Full);
        } else if self.has_committed_in_term() {
            self.begin_read(token);
        } else {
            self.reads.awaiting_commit.push_back(token);
        }
    }

    fn begin_read(&mut self, token: u64) {
        let index = self.commit;
        if self.now < self.lease_until() {
            self.metrics.reads_leased = self.metrics.reads_leased.saturating_add(1);
            self.confirm_read(token, index);
        } else {
            let (round, seq) = (self.reads.round.saturating_add(1), self.next_seq);
            self.reads.pending.push_back(Read {
                token,
                index,
                round,
                seq,
            });
        }
    }

    /// Returns this node's standing, which confirms only the reads that have begun before this call.
    #[must_use]
    pub const fn standing(&self) -> Standing {
        Standing {
            term: self.hard.term,
            incarnation: self.options.incarnation,
        }
    }

    /// Returns the read index for the reads that began on `peer` before it took its `standing`, if that and this leader
    /// make a quorum. Otherwise they need an [`Event::Read`](crate::Event::Read).
    #[must_use]
    pub fn read_index_for(&self, peer: NodeId, standing: Standing) -> Option<Index> {
        let members = self.configurations.current();
        let agrees = |id| Some(id == self.options.id || id == peer);
        let is_confirmed = !self.halted
            && self.state == State::Leader
            && self.has_committed_in_term()
            && standing.term == self.hard.term
            && members.member(peer)?.accepts(standing.incarnation)
            && members.vote_result(agrees) == VoteResult::Won;
        is_confirmed.then_some(self.commit)
    }

    /// Returns when the leader's lease expires, in milliseconds on this node's clock, or 0 if there is no lease. Until
    /// then no other node can be elected, so committed state may be read without contacting a quorum. The only voter
    /// needs no clock for that, so its lease does not expire, even if leases are disabled.
    ///
    /// The lease is revoked when the leader steps down or starts a transfer. A caller that relies on it must check it
    /// for every read, and must observe any change before sending the messages produced by the same event.
    #[must_use]
    pub fn lease_until(&self) -> u64 {
        let released = self.reads.lease_forfeited || self.transfer.is_some();
        if self.state != State::Leader || !self.has_committed_in_term() || released {
            return 0;
        }
        if self.configurations.current().is_only_voter(self.options.id) {
            return u64::MAX;
        }
        match (self.options.lease_ms(), self.reads.confirmed_at) {
            (Some(lease_ms), Some(at)) => at.saturating_add(lease_ms),
            _ => 0,
        }
    }

    /// Returns the start time of the latest round that a quorum has acknowledged, in milliseconds on this node's clock.
    /// The node was certainly the leader then, so everything committed by that time is at or before
    /// [`commit`](Raft::commit).
    ///
    /// Returns `None` if the node is not the leader or has not yet committed an entry of its term.
    #[must_use]
    pub fn confirmed_at(&self) -> Option<u64> {
        let is_up_to_date = self.state == State::Leader && self.has_committed_in_term();
        self.reads.confirmed_at.filter(|_| is_up_to_date)
    }

    fn confirm_read(&mut self, token: u64, index: Index) {
        self.metrics.reads_confirmed = self.metrics.reads_confirmed.saturating_add(1);
        self.actions.push(Action::ReadReady { token, index });
    }

    pub(crate) fn fail_read(&mut self, token: u64, error: ReadError) {
        self.metrics.reads_failed = self.metrics.reads_failed.saturating_add(1);
        self.actions.push(Action::ReadFailed { token, error });
    }

    /// Fails all pending reads after the leader steps down.
    pub(crate) fn fail_reads(&mut self) {
        let reads = core::mem::take(&mut self.reads);
        let pending = reads.pending.into_iter().map(|read| read.token);
        for token in pending.chain(reads.awaiting_commit) {
            self.fail_read(token, ReadError::NotLeader);
        }
    }

    /// Starts the reads that were waiting for the leader's first commit in its term.
    pub(crate) fn release_reads_of_term(&mut self) {
        if self.state == State::Leader && self.has_committed_in_term() {
            for token in core::mem::take(&mut self.reads.awaiting_commit) {
                self.begin_read(token);
            }
        }
    }

    /// Sets whether the node is idle, that is, has no client activity.
    ///
    /// An idle leader whose peers are fully caught up sends fewer heartbeats and requires fewer responses. It then
    /// usually has no lease, so the first read after an idle period needs a quorum round.
    pub fn set_idle(&mut self, now: u64, idle: bool) {
        self.now = self.now.max(now);
        if core::mem::replace(&mut self.idle, idle) && !idle {
            // Renew the lease immediately.
            self.heartbeat_at = self.heartbeat_at.min(self.now);
        }
    }

    /// Returns whether all entries are committed and replicated, nothing is pending, and all peers have acknowledged
    /// the latest round.
    fn is_quiescent(&self) -> bool {
        let last = self.log.last().index;
        self.commit == last
            && self.reads.len() == 0
            && self.transfer.is_none()
            && self.progress.iter().all(|peer| {
                peer.mode == Mode::Replicate
                    && peer.matched == last
                    && peer.acked_round == self.reads.round
            })
    }

    /// Sends the heartbeat that is due.
    pub(crate) fn tick_heartbeat(&mut self) {
        if !self.idle || !self.is_quiescent() {
            self.begin_round();
            return;
        }
        if self.reads.repeats < MAX_ROUND_REPEATS {
            self.reads.repeats += 1;
            for progress in &mut self.progress {
                progress.contact_at = self.now;
            }
            self.send_heartbeats(|_, _| true);
        } else {
            self.begin_round();
        }
        let pause = if self.progress.is_empty() {
            self.options.election_timeout_max_ms
        } else {
            let timeout = self.options.election_timeout_min_ms;
            (timeout / IDLE_HEARTBEATS_PER_TIMEOUT).max(self.options.heartbeat_ms)
        };
        self.heartbeat_at = self.now.saturating_add(pause);
    }

    /// Starts a round, unless messages that will confirm the oldest read are in flight.
    pub(crate) fn flush_reads(&mut self) {
        let Some(oldest) = self.reads.pending.front() else {
            return;
        };
        let is_covered = oldest.round <= self.reads.round
            || (self.reads.are_appends_quick(self.now)
                && oldest.seq <= self.quorum_reached(u64::MAX, |progress| progress.sent_seq));
        if !is_covered {
            self.begin_read_round();
        }
    }

    /// Sends all peers a heartbeat now, if this node is the leader. Returns the round for
    /// [`has_acknowledged`](Self::has_acknowledged).
    pub fn probe_peers(&mut self, now: u64) -> u64 {
        self.now = self.now.max(now);
        if !self.halted && self.is_leader() {
            self.begin_round();
        }
        self.reads.round
    }

    /// Returns whether a node has responded since this leader began `round` of its current term. The leader itself has.
    #[must_use]
    pub fn has_acknowledged(&self, id: NodeId, round: u64) -> bool {
        let progress = self.progress_of(id);
        id == self.options.id || progress.is_some_and(|progress| progress.acked_round >= round)
    }

    /// Starts a new heartbeat round that covers all pending reads.
    pub(crate) fn begin_round(&mut self) {
        self.heartbeat_at = self.now.saturating_add(self.options.heartbeat_ms);
        self.batches.note_full_round(self.now);
        self.begin_round_for(|_, _| true);
    }

    /// Starts a round with the `chosen` peers.
    pub(crate) fn begin_round_for(&mut self, chosen: impl Fn(&Self, &Progress) -> bool) {
        self.metrics.heartbeat_rounds = self.metrics.heartbeat_rounds.saturating_add(1);
        self.reads.round = self.reads.round.saturating_add(1);
        self.reads.repeats = 0;
        let round = self.reads.round;
        if self.reads.started.len() >= MAX_STARTED_ROUNDS {
            self.reads.started.pop_front();
        }
        self.reads.started.push_back((round, self.now));
        self.send_heartbeats(chosen);
        self.confirm_reads();
    }

    /// Sends the `chosen` peers a heartbeat with the latest round number.
    fn send_heartbeats(&mut self, chosen: impl Fn(&Self, &Progress) -> bool) {
        let round = self.reads.round;
        for at in 0..self.progress.len() {
            let commit = self.commit;
            let is_chosen = self.progress.get(at).is_some_and(|it| chosen(self, it));
            let Some(progress) = self.progress.get_mut(at).filter(|_| is_chosen) else {
                continue;
            };
            if progress.mark.is_none() {
                progress.mark = Some((round, progress.next.saturating_sub(1)));
            }
            let (peer, commit) = (progress.id, commit.min(progress.matched));
            self.send(peer, Body::Heartbeat { round, commit });
        }
    }

    /// Sends the commit index to `peer` now instead of with the next message. The index is capped at the peer's match
    /// index. Does nothing unless this node is the leader.
    pub fn send_commit(&mut self, peer: NodeId) {
        if self.state != State::Leader {
            return;
        }
        if let Some(progress) = self.progress_of(peer) {
            let commit = self.commit.min(progress.matched);
            // Reusing the latest round is safe: a response proves that the peer heard from this leader after the round
            // began.
            let round = self.reads.round;
            self.send(peer, Body::Heartbeat { round, commit });
        }
    }

    /// Confirms the reads that precede a round or an append that a quorum has acknowledged.
    pub(crate) fn confirm_reads(&mut self) {
        if self.state != State::Leader {
            return;
        }
        let round = self.reads.round;
        let confirmed = match self.reads.started.is_empty() {
            true => round,
            false => self
                .quorum_reached(round, |progress| progress.acked_round)
                .min(round),
        };
        while let Some((_, at)) = self.reads.started.pop_front_if(|it| it.0 <= confirmed) {
            self.reads.confirmed_at = Some(at);
            self.reads.round_ms = self.now.saturating_sub(at);
        }
        if confirmed == round {
            self.batches.note_rounds_confirmed();
        }
        let seq = self.quorum_reached(u64::MAX, |progress| progress.acked_seq);
        if let Some((_, at)) = self.reads.timed.take_if(|it| it.0 <= seq) {
            self.reads.append_ms = self.now.saturating_sub(at);
        }
        let is_confirmed = |read: &mut Read| read.round <= confirmed || read.seq <= seq;
        while let Some(read) = self.reads.pending.pop_front_if(is_confirmed) {
            self.confirm_read(read.token, read.index);
        }
    }
}
