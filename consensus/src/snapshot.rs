//! Snapshot transfer to peers that need compacted entries (paper §7).
//!
//! The core treats a snapshot as an opaque byte stream with a [`SnapshotMeta`](crate::SnapshotMeta). The leader's
//! driver reads it in chunks, and the follower's driver reassembles them. Several chunks are in flight at once, so
//! reading, sending and writing overlap. A window limits their number, so a slow disk applies backpressure.
//!
//! ```text
//!    leader                                               follower
//!    ReadSnapshot ─► driver                                  driver ◄─ WriteSnapshot
//!         ▲            │                                        │           ▲
//!         │       SnapshotRead ── Snapshot{offset, data} ───────┼───────────┘ in order, within the window
//!    within the window                                          ▼
//!         └────────────────────── SnapshotResponse{next} ◄── SnapshotWritten
//! ```
//!
//! # Acknowledgements and retransmission
//!
//! The follower accepts only the chunk that starts where the previous one ended. It acknowledges each chunk with the
//! offset up to which everything is written. Acknowledgements are cumulative, so lost and late ones are harmless.
//!
//! Loss is signalled by a duplicate acknowledgement. A follower that receives an out-of-order chunk repeats its last
//! offset once its pending writes have completed. The leader then retransmits from that offset, but only once per
//! offset, so that a response duplicated by the network does not duplicate the stream. Without any response, the leader
//! retransmits after an election timeout, unless the chunks are [still in transit](crate::replication::slow_links). A follower only
//! ever rewinds to offset 0, after a restart or an unusable chunk, and then receives a new stream. A delayed copy of the first
//! chunk may move it on from there, so the leader also starts over if a retransmission is answered with an earlier offset.
//!
//! # Flow control
//!
//! The window starts at one chunk, grows by one per acknowledged chunk, and returns to one on retransmission. An
//! unresponsive peer therefore receives an occasional chunk, not a full window. The leader's options limit the window
//! in chunks and bytes. The follower applies its own limits to its pending writes and drops chunks beyond them.
//!
//! # Unresponsive peers
//!
//! An open stream pins the snapshot's data, so it cannot stay open indefinitely. No stream is opened for an inactive
//! peer, and an open stream is closed after several election timeouts without a response. The peer's next response
//! starts a new one. The driver may also release the snapshot, and the log after it, if they grow too large. The next
//! chunk is then unusable, and a new stream starts.
//!
//! # The final chunk
//!
//! The final chunk may describe the stream as a whole, and a retransmitted chunk is read again and may differ. The
//! leader therefore reads the final chunk after all others are acknowledged, even if it has read it before.
//!
//! On the final chunk, the follower's driver atomically replaces the state machine and the log. The core emits that
//! chunk only when no log or chunk write is pending, and does not modify the log until the driver responds. If the log
//! already contains the snapshot's position, the snapshot is not installed and only advances the commit index.

mod receiving;
mod sending;

pub(crate) use receiving::{ChunkWrite, IncomingSnapshot};
pub(crate) use sending::OutgoingSnapshot;
