//! Authorization of peer connections: a peer is served as long as its certificate identifies a node.

use super::listener::Services;
use crate::changes::remote;
use crate::peers::{self, Inbound};
use crate::users::Caller;

/// Serves or rejects the peer.
pub(super) async fn serve(services: Services, caller: &Caller, mut inbound: Inbound) {
    let (users, announced) = (&services.context.users, inbound.announced.clone());
    if inbound.refusal.is_none() {
        inbound.refusal = users.peer_refusal(caller, &announced).await;
    }
    let is_admitted = inbound.refusal.is_none();
    let handle = services.context.handle.clone();
    let serving = async {
        match remote::is_reader(&inbound) {
            true => remote::serve(handle, inbound).await,
            false => peers::accept(&services.context.peering, inbound).await,
        }
    };
    tokio::select! {
        () = serving => {}
        reason = users.peer_disqualified(caller, &announced), if is_admitted => {
            log::warn!(peer = announced.0, reason:%; "disconnected a peer");
        }
    }
}
