//! Decides whether a server certificate identifies a node or a user.
//!
//! A certificate with a user's name belongs to that user. One exception keeps a new user from disconnecting the
//! cluster: a name remains a node's if the operator has listed it, if it is on this node's own certificate, or if a
//! member presents it at its address.

use std::time::Duration;

use ferrolite_consensus::NodeId;
use ferrolite_users::Principal;

use super::{Caller, LoadedUsers, Users};
use crate::certificates::Admission;

/// How long a peer waits for a starting node to read its users. The node may need that peer before it can read them.
const USERS_TIMEOUT: Duration = Duration::from_millis(500);
/// Timeout for the connection that looks up a member's certificate. The peer's handshake waits meanwhile.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(3);

impl Users {
    /// Whether the person is a node of this cluster, or one that may join it.
    pub(super) fn is_node(&self, known: &LoadedUsers, person: &Principal) -> bool {
        let Principal::Holder {
            name,
            is_node: true,
        } = person
        else {
            return false;
        };
        let Some((name, directory)) = name.as_ref().zip(known.directory.as_ref()) else {
            return true;
        };
        !directory.is_user_name(name) || self.is_reserved_for_nodes(name)
    }

    fn is_reserved_for_nodes(&self, name: &str) -> bool {
        let Some(certificates) = self.calls.certificates() else {
            return false;
        };
        certificates.is_node_name(name, |id| self.handle.address_of(id).is_some())
    }

    /// Whether the caller may add itself as the node at `address`.
    pub(super) fn may_join(&self, caller: &Caller, address: &str) -> bool {
        let is_admitted = match (caller.standing.admission, &self.known.borrow().directory) {
            (Some(Admission::Secret | Admission::Invitation), _) => true,
            (Some(Admission::Certificate { is_ours }), Some(users)) => {
                let name = caller
                    .standing
                    .certificate
                    .as_ref()
                    .and_then(|it| it.name.as_ref());
                users.is_empty() || is_ours && name.is_none_or(|it| !users.is_user_name(it))
            }
            _ => false,
        };
        let certificates = self.calls.certificates().zip(caller.chain.as_ref());
        is_admitted
            && certificates.is_some_and(|(certificates, chain)| certificates.covers(chain, address))
    }

    /// Why a caller may not connect as the peer with this ID and address, if it may not.
    pub(crate) async fn peer_refusal(
        &self,
        caller: &Caller,
        (id, address): &(NodeId, String),
    ) -> Option<String> {
        if caller.is_local
            || !self
                .calls
                .certificates()
                .is_some_and(|it| it.are_required_of_peers())
        {
            return None;
        }
        let refusal = match caller.standing.admission {
            // It may have joined while this node was away.
            Some(Admission::Certificate { .. }) if self.may_join(caller, address) => return None,
            Some(Admission::Certificate { .. }) => {
                Some("the certificate covers no member's address, and is not in --tls-node-names")
            }
            Some(Admission::Removed) => Some("this node was removed from the cluster"),
            Some(_) => Some("this node has not been admitted yet"),
            None => (!caller.standing.is_node).then_some("peers must present a node certificate"),
        };
        if let Some(refusal) = refusal {
            return Some(refusal.to_owned());
        }
        // Only a name can make a certificate a user's.
        caller.standing.certificate.as_ref()?;
        let mut users = self.known.subscribe();
        let read = users.wait_for(|known| known.directory.is_some());
        drop(tokio::time::timeout(USERS_TIMEOUT, read).await);
        let is_node = || self.is_node(&self.known.borrow(), &caller.person());
        if !is_node() {
            self.look_up_certificate(*id).await;
        }
        (!is_node()).then(|| {
            "the certificate has the name of a user, so it is not a node certificate; if it should be, list the name in --tls-node-names"
                .to_owned()
        })
    }

    /// Waits until a change of the users disqualifies a connected peer, and returns the reason.
    pub(crate) async fn peer_disqualified(
        &self,
        caller: &Caller,
        announced: &(NodeId, String),
    ) -> String {
        let mut users = self.known.subscribe();
        // The users may have changed since the peer was admitted.
        let mut is_due = users.borrow_and_update().directory.is_some();
        loop {
            if is_due && let Some(reason) = self.peer_refusal(caller, announced).await {
                return reason;
            }
            if users.changed().await.is_err() {
                return std::future::pending().await;
            }
            is_due = true;
        }
    }

    /// Connects to a member to learn the name on its certificate.
    async fn look_up_certificate(&self, id: NodeId) {
        let Some((certificates, address)) =
            self.calls.certificates().zip(self.handle.address_of(id))
        else {
            return;
        };
        match tokio::time::timeout(LOOKUP_TIMEOUT, self.calls.open(&address)).await {
            Ok(Ok(socket)) => certificates.observe(id, &socket),
            Ok(Err(error)) => {
                log::debug!(peer = id, error:%; "cannot look up a member's certificate")
            }
            Err(_) => log::debug!(peer = id; "timed out looking up a member's certificate"),
        }
    }
}
