//! Authorization of peer connections: a peer is served as long as its certificate identifies a node.

use super::listener::Services;
use crate::changes::remote;
use crate::peers::{self, Inbound};
use crate::users::Caller;

/// Serves or rejects the peer.
pub(super) async fn serve(door: Services, caller: &Caller, mut visitor: Inbound) {
    let (users, id) = (&door.context.users, visitor.announced.0);
    if visitor.refusal.is_none() {
        visitor.refusal = users.peer_refusal(caller, id).await;
    }
    let is_admitted = visitor.refusal.is_none();
    let handle = door.context.handle.clone();
    let serving = async {
        match remote::is_reader(&visitor) {
            true => remote::serve(handle, visitor).await,
            false => {
                peers::accept(door.identity, handle, door.addresses, door.calls, visitor).await
            }
        }
    };
    tokio::select! {
        () = serving => {}
        reason = users.peer_disqualified(caller, id), if is_admitted => {
            log::warn!(peer = id, reason:%; "disconnected a peer");
        }
    }
}
