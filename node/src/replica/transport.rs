//! Where the replica's messages to other nodes go.

use ferrolite_consensus::NodeId;

use crate::liveness::Redial;
use crate::messages::PeerMessage;

/// The way to the other nodes: connections in a process, a simulated network in a simulation.
pub(crate) trait Transport: Send {
    /// Sends a message if there is a way to its receiver, and drops it otherwise: Raft repeats what is lost. It leaves with the
    /// next [`flush`](Self::flush).
    fn send(&mut self, to: NodeId, message: &PeerMessage);

    /// Abandons the connection to a peer, if there is one, and dials it at once.
    fn redial(&mut self, to: NodeId, cause: Redial);

    /// Writes out what was sent.
    fn flush(&mut self);
}
