//! Events: the inputs of [`Raft::step`](crate::Raft::step).

use alloc::vec::Vec;
use bytes::Bytes;

use crate::entry::{Entry, Index, NodeId, Term};
use crate::message::{Message, SnapshotMeta};

/// An input to the node. Late, duplicate and unexpected events are harmless. Invalid ones are dropped and counted in
/// [`Metrics`](crate::Metrics).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// Time has advanced. Required at [`Raft::deadline`](crate::Raft::deadline); additional ticks are harmless.
    Tick,
    /// A message arrived from a peer.
    Message(Message),
    /// Starts a linearizable read. The result is an [`Action::ReadReady`](crate::Action::ReadReady) or
    /// [`Action::ReadFailed`](crate::Action::ReadFailed) with the same token.
    Read {
        /// An opaque value chosen by the driver.
        token: u64,
    },
    /// An [`Action::Append`](crate::Action::Append) is durable.
    Persisted {
        /// The action's sequence number.
        seq: u64,
        /// Index of the action's last entry.
        index: Index,
        /// Term of the action's last entry.
        term: Term,
    },
    /// An [`Action::SaveHardState`](crate::Action::SaveHardState) is durable.
    HardStateSaved {
        /// The action's sequence number.
        seq: u64,
    },
    /// A write or sync failed. The node halts and sends no further messages. Shut it down, and never retry the sync.
    StorageFailed,
    /// The response to [`Action::ReadLog`](crate::Action::ReadLog).
    LogRead {
        /// The action's token.
        token: u64,
        /// Consecutive entries from `lo`, up to the size limit. Empty if `lo` is no longer in the log.
        entries: Vec<Entry>,
    },
    /// The state machine has applied all entries up to `index`.
    Applied {
        /// Index of the last applied entry.
        index: Index,
    },
    /// The driver has compacted the log. All removed entries must be durable, applied, and covered by a snapshot that
    /// the driver can send.
    LogPurged {
        /// Index of the first retained entry, or of the next entry if the log is now empty.
        first: Index,
    },
    /// The response to [`Action::ReadSnapshot`](crate::Action::ReadSnapshot).
    SnapshotRead {
        /// The action's token.
        token: u64,
        /// The snapshot's metadata, from [`Raft::snapshot_meta`](crate::Raft::snapshot_meta).
        meta: SnapshotMeta,
        /// Offset of the chunk. If the requested stream no longer exists, start a new one at offset 0 with a different
        /// `meta.id`.
        offset: u64,
        /// The chunk's data.
        data: Bytes,
        /// Whether this is the final chunk.
        done: bool,
    },
    /// An [`Action::ReadSnapshot`](crate::Action::ReadSnapshot) cannot be served now. The core retries later.
    SnapshotUnavailable {
        /// The action's token.
        token: u64,
    },
    /// An [`Action::WriteSnapshot`](crate::Action::WriteSnapshot) has completed, along with all earlier outstanding
    /// ones. After the final chunk, the snapshot is durably installed: it has replaced the state machine, and the log
    /// is empty and starts after `meta.position.index`.
    SnapshotWritten {
        /// The action's token.
        token: u64,
    },
    /// A chunk is unusable, for example because of a bad checksum or a malformed stream, and the transfer restarts. The
    /// driver also rejects the later outstanding chunks of the same stream.
    SnapshotRefused {
        /// The action's token.
        token: u64,
    },
    /// The connection to a peer was lost or re-established, so in-flight messages may have been dropped.
    PeerUnreachable {
        /// The peer's ID.
        peer: NodeId,
    },
}
