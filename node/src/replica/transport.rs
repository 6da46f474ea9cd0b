//! The transport trait for the replica's messages to other nodes.

use ferrolite_consensus::NodeId;

use crate::liveness::Redial;
use crate::messages::PeerMessage;

/// Delivers messages to other nodes: over connections in production, over a simulated network in the simulator.
pub(crate) trait Transport: Send {
    /// Queues a message for the next [`flush`](Self::flush), or drops it if its receiver is unreachable. Raft
    /// retransmits lost messages.
    fn send(&mut self, to: NodeId, message: &PeerMessage);

    /// Abandons the connection to a peer, if any, and reconnects immediately.
    fn redial(&mut self, to: NodeId, cause: Redial);

    /// Writes the queued messages.
    fn flush(&mut self);

    /// Whether the messages to a peer arrive in order, which pacing needs. Only a simulated network reorders them.
    fn keeps_order(&self) -> bool {
        true
    }
}
