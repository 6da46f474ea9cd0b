//! Tracks the [liveness](crate::liveness) of the connection to each peer, and replaces silent connections.

use std::collections::BTreeMap;

use ferrolite_consensus::{Body, Event as Input, NodeId};

use super::Replica;
use crate::liveness::{Liveness, Redial};
use crate::messages::{FreshnessMessage, PageMessage, PeerMessage};
use crate::replica::event::Connection;
use crate::replica::transport::Transport;

/// A query that nodes answer in any state. Released versions answer it too, which they would not do for a new message.
const PROBE: PeerMessage = PeerMessage::Freshness(FreshnessMessage::WhichDomain);

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Connections {
    /// The connected peers.
    open: BTreeMap<NodeId, Liveness>,
    /// Peers that have sent a new handshake, and must be redialled.
    greeted: Vec<NodeId>,
}

impl Connections {
    pub(super) fn received(&mut self, now: u64, from: NodeId) {
        if let Some(liveness) = self.open.get_mut(&from) {
            liveness.received(now);
        }
    }

    pub(super) fn due_at(&self) -> Option<u64> {
        self.open.values().filter_map(Liveness::deadline).min()
    }

    /// Sends a message, followed by a probe if one is due.
    pub(super) fn send(
        &mut self,
        now: u64,
        to: NodeId,
        message: &PeerMessage,
        peers: &mut dyn Transport,
    ) {
        peers.send(to, message);
        let is_heartbeat = matches!(
            message,
            PeerMessage::Consensus(message) if matches!(message.body, Body::Heartbeat { .. })
        );
        if let Some(liveness) = self.open.get_mut(&to)
            && liveness.sent(now, is_heartbeat)
        {
            peers.send(to, &PROBE);
        }
    }
}

impl Replica {
    pub(super) fn connection_changed(&mut self, now: u64, peer: NodeId, change: Connection) {
        match change {
            Connection::Established => {
                let liveness = Liveness::new(now, self.raft.options().election_timeout_min_ms);
                self.connections.open.insert(peer, liveness);
                // The peer adopts a connection when its first message arrives.
                self.send_keepalive(peer);
            }
            Connection::Greeted => {
                let open = self.connections.open.get(&peer);
                if open.is_none_or(|open| open.redials_when_greeted(now)) {
                    self.connections.greeted.push(peer);
                }
            }
            Connection::Receiving => {
                self.connections.received(now, peer);
                // The peer's probes are queued behind the large message.
                self.send_keepalive(peer);
            }
        }
    }

    fn send_keepalive(&mut self, to: NodeId) {
        let progress = PageMessage::Progress(self.node.store.mark.done());
        self.messages.push((to, PeerMessage::Page(progress)));
    }

    /// Records that the connection to a peer has ended, and that its messages in flight are lost.
    pub(super) fn disconnected(&mut self, now: u64, peer: NodeId) {
        self.connections.open.remove(&peer);
        self.step(now, Input::PeerUnreachable { peer });
    }

    /// Replaces the connections that are silent or superseded. Runs before messages are sent, so that these use the new ones.
    pub(super) fn redial(&mut self, now: u64, peers: &mut dyn Transport) {
        let greeted = std::mem::take(&mut self.connections.greeted);
        let open = self.connections.open.iter();
        let silent = open.filter(|(_, liveness)| liveness.is_silent(now));
        let due: BTreeMap<NodeId, Redial> = silent
            .map(|(peer, _)| (*peer, Redial::Silent))
            .chain(greeted.into_iter().map(|peer| (peer, Redial::Greeted)))
            .collect();
        for (peer, cause) in due {
            peers.redial(peer, cause);
            if self.connections.open.contains_key(&peer) {
                self.disconnected(now, peer);
            }
        }
    }
}
