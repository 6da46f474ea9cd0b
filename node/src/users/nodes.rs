//! Decides whether a server certificate identifies a node or a user.
//!
//! A certificate with a user's name belongs to that user. One exception keeps a new user from disconnecting the
//! cluster: a name remains a node's if the operator has listed it, if it is on this node's own certificate, or if a
//! member presents it at its address.

use std::time::Duration;

use ferrolite_consensus::NodeId;
use ferrolite_users::Principal;

use super::{Caller, LoadedUsers, Users};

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

    /// Why a caller with a server certificate may not connect as the peer `id`, if it may not.
    pub(crate) async fn peer_refusal(&self, caller: &Caller, id: NodeId) -> Option<String> {
        if !self.requires_certificates || caller.is_local {
            return None;
        }
        let mut users = self.known.subscribe();
        let read = users.wait_for(|known| known.directory.is_some());
        drop(tokio::time::timeout(USERS_TIMEOUT, read).await);
        let (known, person) = (users.borrow().clone(), caller.person());
        if !self.is_node(&known, &person) {
            self.look_up_certificate(id).await;
        }
        (!self.is_node(&known, &person)).then(|| {
            "the certificate has the name of a user, so it is not a node certificate; if it should be, list the name in --tls-node-names"
                .to_owned()
        })
    }

    /// Waits until a change of the users disqualifies a connected peer, and returns the reason.
    pub(crate) async fn peer_disqualified(&self, caller: &Caller, id: NodeId) -> String {
        let mut users = self.known.subscribe();
        // The users may have changed since the peer was admitted.
        let mut is_due = users.borrow_and_update().directory.is_some();
        loop {
            if is_due && let Some(reason) = self.peer_refusal(caller, id).await {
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
