//! Accessors for a node's state. Only [`set_weight`](Raft::set_weight) modifies the node.

use alloc::vec::Vec;

use crate::action::State;
use crate::configuration::Configuration;
use crate::entry::{ClusterId, Entry, HardState, Index, NodeId, Term};
use crate::message::SnapshotMeta;
use crate::metrics::Metrics;
use crate::options::Options;
use crate::raft::Raft;
use crate::replication::progress::{Mode, PeerStatus, Progress};

impl Raft {
    /// Returns the size of the uncommitted entries proposed on this node, in bytes.
    #[must_use]
    pub const fn uncommitted_bytes(&self) -> u64 {
        self.uncommitted_bytes
    }

    /// Returns this node's ID.
    #[must_use]
    pub const fn id(&self) -> NodeId {
        self.options.id
    }

    /// Returns the cluster ID, or zero if the node has not joined a cluster.
    #[must_use]
    pub const fn cluster(&self) -> ClusterId {
        self.hard.cluster
    }

    /// Returns the current options.
    #[must_use]
    pub const fn options(&self) -> &Options {
        &self.options
    }

    /// Returns the Raft state.
    #[must_use]
    pub const fn state(&self) -> State {
        self.state
    }

    /// Returns whether this node is the leader.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.state == State::Leader
    }

    /// Returns whether this node is a leader that has committed and applied the no-op of its term, and may serve
    /// clients.
    #[must_use]
    pub const fn is_serving(&self) -> bool {
        self.serving
    }

    /// Returns whether the node has halted, after a storage failure or a divergence, and must be shut down.
    #[must_use]
    pub const fn is_halted(&self) -> bool {
        self.halted
    }

    /// Returns whether entries lost to corruption have yet to be fetched again.
    #[must_use]
    pub const fn is_damaged(&self) -> bool {
        self.hard.claim.is_some()
    }

    /// Returns the current term.
    #[must_use]
    pub const fn term(&self) -> Term {
        self.hard.term
    }

    /// Returns the in-memory hard state, which may not be saved yet.
    #[must_use]
    pub const fn hard_state(&self) -> HardState {
        self.hard
    }

    /// Returns the leader of the current term, if known.
    #[must_use]
    pub const fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    /// Returns the time of the last leader contact or, on the leader, of the last quorum contact. This node's state may
    /// be stale from that time onwards.
    #[must_use]
    pub fn leader_contact(&self) -> Option<u64> {
        if self.state == State::Leader {
            Some(self.quorum_contact())
        } else {
            self.leader.and(self.leader_seen_at)
        }
    }

    /// Returns the commit index.
    #[must_use]
    pub const fn commit(&self) -> Index {
        self.commit
    }

    /// Returns the applied index, as reported by the driver.
    #[must_use]
    pub const fn applied(&self) -> Index {
        self.applied
    }

    /// Returns the index up to which the log is durable on this node.
    #[must_use]
    pub const fn durable(&self) -> Index {
        self.log.durable()
    }

    /// Returns the index of the first retained entry, or of the next entry if the log is empty.
    #[must_use]
    pub const fn first_index(&self) -> Index {
        self.log.boundary().index.saturating_add(1)
    }

    /// Returns the index of the last entry.
    #[must_use]
    pub fn last_index(&self) -> Index {
        self.log.last().index
    }

    /// Returns the term of the entry at `index`, if it is retained.
    #[must_use]
    pub fn term_at(&self, index: Index) -> Option<Term> {
        self.log.term(index)
    }

    /// Returns the entries `lo..=hi`, limited to `max_bytes` but at least one, or `None` if `lo` is not cached.
    #[must_use]
    pub fn cached_entries(&self, lo: Index, hi: Index, max_bytes: u64) -> Option<Vec<Entry>> {
        self.log.cached(lo, hi, max_bytes)
    }

    /// Returns the active configuration: the latest one in the log, committed or not.
    #[must_use]
    pub fn configuration(&self) -> Option<&Configuration> {
        self.configurations
            .latest()
            .map(|(_, configuration)| configuration)
    }

    /// Returns the log index of the active configuration.
    #[must_use]
    pub fn configuration_index(&self) -> Index {
        self.configurations.index()
    }

    /// Returns the metadata for a snapshot at `index`, or `None` if that index is not yet applied or precedes the log's
    /// boundary.
    #[must_use]
    pub fn snapshot_meta(&self, id: u64, index: Index) -> Option<SnapshotMeta> {
        let position = self.log.position(index).filter(|_| index <= self.applied)?;
        let (configuration_index, configuration) = self.configurations.at(index)?.clone();
        Some(SnapshotMeta {
            id,
            position,
            configuration_index,
            configuration,
        })
    }

    /// Returns the highest index up to which the log can be compacted while keeping
    /// [`trailing_entries`](Options::trailing_entries) and without forcing an active peer to need a snapshot. If it
    /// needs the disk space, the driver may compact further, up to its latest snapshot.
    #[must_use]
    pub fn purge_limit(&self) -> Index {
        let mut limit = self
            .applied
            .min(self.log.durable())
            .saturating_sub(self.options.trailing_entries);
        for progress in self
            .progress
            .iter()
            .filter(|progress| self.is_recently_active(progress))
        {
            limit = limit.min(match &progress.mode {
                Mode::Snapshot(send) => send.index().unwrap_or(Index::MAX),
                _ => progress.matched,
            });
        }
        limit.max(self.log.boundary().index)
    }

    /// Returns the replication status of each peer. Empty unless this node is the leader.
    pub fn peers(&self) -> impl Iterator<Item = PeerStatus> {
        self.progress.iter().map(Progress::status)
    }

    /// Sets this node's election weight; see [`Options::weight`].
    pub const fn set_weight(&mut self, weight: u32) {
        self.options.weight = weight;
    }

    /// Adopts the timeouts, the lease and the limit of uncommitted bytes of `new`, unless it is invalid. A leader whose election timeout
    /// changes has no lease for the rest of its term, because its followers may still use the previous one.
    pub fn retune(&mut self, new: &Options) {
        if new.validate().is_err() {
            return;
        }
        if new.election_timeout_min_ms != self.options.election_timeout_min_ms {
            self.reads.forfeit_lease();
        }
        self.options = Options {
            election_timeout_min_ms: new.election_timeout_min_ms,
            election_timeout_max_ms: new.election_timeout_max_ms,
            heartbeat_ms: new.heartbeat_ms,
            transfer_timeout_ms: new.transfer_timeout_ms,
            max_uncommitted_bytes: new.max_uncommitted_bytes,
            lease: new.lease,
            ..self.options
        };
    }

    /// Returns the node's counters and gauges.
    #[must_use]
    pub fn metrics(&self) -> Metrics {
        let sum = |value: fn(&Progress) -> u64| self.progress.iter().map(value).sum();
        let mode = |wanted: fn(&Mode) -> bool| {
            let peers = self.progress.iter().filter(|peer| wanted(&peer.mode));
            peers.count() as u64
        };
        Metrics {
            state: self.state,
            term: self.hard.term,
            first_index: self.first_index(),
            applied: self.applied,
            commit: self.commit,
            durable: self.log.durable(),
            last_index: self.log.last().index,
            peers_probing: mode(|mode| matches!(mode, Mode::Probe { .. })),
            peers_replicating: mode(|mode| matches!(mode, Mode::Replicate)),
            peers_in_snapshot: mode(|mode| matches!(mode, Mode::Snapshot(_))),
            applies_outstanding: self.apply_sent.saturating_sub(self.applied),
            configurations_held: self.configurations.len() as u64,
            uncommitted_proposals: self.uncommitted.len() as u64,
            rounds_outstanding: self.reads.rounds() as u64,
            appends_outstanding: self.log.outstanding() as u64,
            saves_outstanding: self.saves.outstanding() as u64,
            messages_held: self.outbox.len() as u64,
            tail_cache_bytes: self.log.tail_bytes(),
            tail_cache_entries: self.log.tail_entries() as u64,
            term_runs: self.log.term_runs() as u64,
            uncommitted_bytes: self.uncommitted_bytes,
            reads_pending: self.reads.len() as u64,
            inflight_messages: sum(|progress| progress.inflight_messages() as u64),
            inflight_bytes: sum(Progress::inflight_bytes),
            snapshot_chunks_inflight: sum(|progress| progress.inflight_chunks() as u64),
            snapshot_chunks_outstanding: self.chunk_writes.len() as u64,
            ..self.metrics
        }
    }
}
