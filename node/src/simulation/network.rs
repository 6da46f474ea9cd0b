//! The network of a simulated node.

use bytes::{Bytes, BytesMut};
use ferrolite_consensus::{Body, NodeId};
use tokio::sync::watch;

use crate::liveness::Redial;
use crate::messages::PeerMessage;
use crate::replica::event::Status as PublishedStatus;
use crate::replica::transport::Transport;

/// The simulated network, which carries a node's outgoing frames.
pub trait Network: Send {
    /// Sends a frame to the node `to`.
    fn send(&mut self, to: NodeId, frame: Bytes);

    /// The node abandons its connection to `to`, if any, and reconnects. Later frames belong to the new connection.
    ///
    /// A node detects a [silent](Redial::Silent) connection only after it has been [reported](super::SimNode::connected).
    fn redial(&mut self, _to: NodeId, _cause: Redial) {}

    /// Whether the frames to a node arrive in order. A leader then paces what it sends, like a real one.
    fn keeps_order(&self) -> bool {
        false
    }
}

/// Adapts the simulated network to the replica's transport.
pub(super) struct SimTransport {
    pub(super) network: Box<dyn Network>,
    pub(super) status: watch::Receiver<PublishedStatus>,
}

impl SimTransport {
    /// Checks that no peer learns of this node's leadership before its clients can. A simulation has one thread, so its
    /// clients cannot observe that race.
    fn check_leadership_is_published(&self, message: &PeerMessage) {
        let PeerMessage::Consensus(message) = message else {
            return;
        };
        let status = self.status.borrow();
        let is_superseded = status.term > message.term || status.halted.is_some();
        if matches!(message.body, Body::Append { .. } | Body::Heartbeat { .. }) && !is_superseded {
            assert_eq!(
                (status.term, status.leader_id()),
                (message.term, Some(message.from)),
                "a leader sent a message before it published its leadership"
            );
        }
    }
}

impl Transport for SimTransport {
    fn send(&mut self, to: NodeId, message: &PeerMessage) {
        self.check_leadership_is_published(message);
        let (head, data) = message.encode();
        let mut frame = BytesMut::from(&head[..]);
        frame.extend_from_slice(&data);
        self.network.send(to, frame.freeze());
    }

    fn redial(&mut self, to: NodeId, cause: Redial) {
        self.network.redial(to, cause);
    }

    fn flush(&mut self) {}

    fn keeps_order(&self) -> bool {
        self.network.keeps_order()
    }
}
