//! Actions: the outputs of [`Raft::take_actions`](crate::Raft::take_actions), which the driver executes.
//!
//! Storage actions ([`Append`](Action::Append), [`SaveHardState`](Action::SaveHardState)) must be started in order and
//! may complete in any order. The driver may cover any number of them with one sync. The core withholds messages that
//! depend on a write until that write completes, so every returned action can be executed immediately.

use alloc::vec::Vec;
use bytes::Bytes;

use crate::configuration::Configuration;
use crate::entry::{Entry, HardState, Index, NodeId, Term};
use crate::message::{Message, SnapshotMeta};

/// A node's Raft state (paper §5.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum State {
    /// Follows a leader, or is waiting for one.
    #[default]
    Follower,
    /// Polls the voters before starting an election, without changing any term (PreVote, dissertation §9.6).
    PreCandidate,
    /// Has started an election.
    Candidate,
    /// Has won the election of the current term.
    Leader,
}

/// The reason why a linearizable read failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReadError {
    /// This node is not the leader, or has stepped down. Retry on the leader.
    NotLeader,
    /// Too many reads are pending. Retry later.
    Full,
}

/// The result of a leadership transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TransferOutcome {
    /// The target is the new leader.
    Done,
    /// The transfer timed out, or another node was elected.
    Failed,
}

/// An operation for the driver to execute. Actions are executed in order, but sends and storage may overlap.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// Send a message to [`message.to`](Message::to). Delivery need not be reliable.
    Send(Message),
    /// Append entries to the log in one atomic write. Existing entries at or after the first index are replaced. Report
    /// completion with [`Event::Persisted`](crate::Event::Persisted).
    Append {
        /// Increasing sequence number of the write.
        seq: u64,
        /// One or more consecutive entries.
        entries: Vec<Entry>,
    },
    /// Replace the saved hard state. Report completion with [`Event::HardStateSaved`](crate::Event::HardStateSaved).
    SaveHardState {
        /// Increasing sequence number of the write.
        seq: u64,
        /// The state to save.
        state: HardState,
    },
    /// The commit index has advanced, so replies that wait for it may be sent. The index may exceed this node's durable
    /// index.
    Commit {
        /// The new commit index.
        index: Index,
    },
    /// Apply entries that are committed and durable on this node. Report completion at any later time with
    /// [`Event::Applied`](crate::Event::Applied); one event may cover several actions.
    Apply {
        /// Index of the first entry.
        first: Index,
        /// Index of the last entry.
        last: Index,
        /// The entries, if all of them are still cached. If this is empty, read them from the log.
        entries: Vec<Entry>,
    },
    /// Read entries from the log for a lagging peer. Respond with [`Event::LogRead`](crate::Event::LogRead).
    ReadLog {
        /// Token to return in the response.
        token: u64,
        /// The peer that needs the entries.
        peer: NodeId,
        /// Index of the first entry.
        lo: Index,
        /// Index of the last entry, inclusive.
        hi: Index,
        /// Limit on the total payload size, in bytes. Read at least one entry regardless.
        max_bytes: u64,
    },
    /// The read may be served once the state machine has applied `index`.
    ReadReady {
        /// The token from [`Event::Read`](crate::Event::Read).
        token: u64,
        /// The read index.
        index: Index,
    },
    /// The read cannot be served.
    ReadFailed {
        /// The token from [`Event::Read`](crate::Event::Read).
        token: u64,
        /// The reason for the failure.
        error: ReadError,
    },
    /// The state, term or leader has changed. After the node leaves [`State::Leader`], the outcome of an uncommitted
    /// proposal is unknown until its index is either committed with its term or overwritten.
    StateChanged {
        /// The new state.
        state: State,
        /// The current term.
        term: Term,
        /// The leader of the term, if known.
        leader: Option<NodeId>,
    },
    /// This leader has committed and applied the no-op entry of its term, and may now serve clients.
    Serving {
        /// The leader's term.
        term: Term,
    },
    /// The active configuration has changed; connect to its members. This is also emitted when an uncommitted
    /// configuration is rolled back.
    ConfigurationChanged {
        /// Index of the configuration entry.
        index: Index,
        /// The active configuration.
        configuration: Configuration,
    },
    /// The active configuration is committed.
    ConfigurationCommitted {
        /// Index of the configuration entry.
        index: Index,
    },
    /// Read a snapshot chunk for a peer. Respond with [`Event::SnapshotRead`](crate::Event::SnapshotRead).
    ///
    /// The final chunk may be read several times, and is always read again after all earlier chunks have been
    /// acknowledged. Anything that it states about the rest of the stream must be true at the time of that last read.
    ReadSnapshot {
        /// Token to return in the response.
        token: u64,
        /// The peer that needs the snapshot.
        peer: NodeId,
        /// The stream to continue, or `None` to open a stream of the latest snapshot.
        id: Option<u64>,
        /// Offset of the chunk, as reported by the peer. A faulty peer can report an offset past the end of the stream;
        /// respond with [`Event::SnapshotUnavailable`](crate::Event::SnapshotUnavailable) in that case.
        offset: u64,
        /// Maximum chunk size, in bytes.
        max_bytes: u64,
        /// The peer's last known applied index. A stream may be limited to the changes since that index.
        peer_applied: Index,
    },
    /// No peer needs this stream any more. Release its resources.
    CloseSnapshot {
        /// The stream ID.
        id: u64,
    },
    /// Write a snapshot chunk received from the leader. Respond with
    /// [`Event::SnapshotWritten`](crate::Event::SnapshotWritten) or
    /// [`Event::SnapshotRefused`](crate::Event::SnapshotRefused).
    ///
    /// Several chunks may be outstanding. The chunks of a stream are emitted in order and without gaps, and must be
    /// written in that order. A chunk at offset 0 restarts the stream. The chunk with `done` set is emitted only after
    /// all others have completed. The driver must then install the snapshot atomically and durably, replacing both the
    /// state machine and the log.
    WriteSnapshot {
        /// Increasing token to return in the response.
        token: u64,
        /// The leader that sent the chunk.
        from: NodeId,
        /// The snapshot's metadata.
        meta: SnapshotMeta,
        /// Offset of the chunk in the stream, in bytes.
        offset: u64,
        /// The chunk's data.
        data: Bytes,
        /// Whether this is the final chunk, which triggers installation.
        done: bool,
    },
    /// A requested leadership transfer has ended.
    TransferEnded {
        /// The intended leader.
        target: NodeId,
        /// The result of the transfer.
        outcome: TransferOutcome,
    },
    /// A message was rejected because it came from another cluster, or because it was a response from a different
    /// incarnation of a known member.
    PeerRefused {
        /// The sender.
        peer: NodeId,
        /// The reason, for logging.
        reason: RefusedReason,
    },
    /// The leader has committed entries that conflict with entries committed on this node, so some node's storage has
    /// lost durable writes. This node has halted with its log unchanged, and should not be restarted on that log.
    Diverged {
        /// The two logs differ at this entry, and possibly earlier.
        index: Index,
    },
}

/// The reason why a peer's message was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RefusedReason {
    /// The peer belongs to another cluster, or to this cluster as it was before a forced reconfiguration.
    OtherCluster,
    /// The peer's data directory is not the one that the configuration records for its node ID.
    OtherIncarnation,
}
