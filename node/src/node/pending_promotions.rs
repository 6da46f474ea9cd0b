//! The votes that a founder owes to the other members that its cluster was [to have](crate::storage::recovered_members).

use std::path::PathBuf;
use std::time::Duration;

use ferrolite_consensus::{Change, Configuration, NodeId, Role};

use crate::replica::handle::Handle;
use crate::storage::recovered_members;

/// From one attempt to the next: the node may be started later.
const PAUSE: Duration = Duration::from_millis(250);

/// Gives each its vote as soon as it has the data, for as long as this node leads.
pub(super) async fn keep(handle: Handle, promised: Vec<NodeId>, directory: PathBuf) {
    let given = promised.iter().map(|id| give(handle.clone(), *id));
    for given in given.map(tokio::spawn).collect::<Vec<_>>() {
        // The node stops.
        let Ok(true) = given.await else { return };
    }
    if let Err(error) = recovered_members::keep_promises(&directory) {
        log::warn!(error:%; "it cannot be noted that all members have their votes");
    }
}

/// Returns whether the matter is settled, and `false` if the node stops before.
async fn give(handle: Handle, id: NodeId) -> bool {
    let is_owed = |members: &Configuration| {
        // One that is named has been given its role by somebody.
        let member = members.member(id);
        member.is_some_and(|member| member.role != Role::Voter && member.incarnation == 0)
    };
    let mut status = handle.status.clone();
    loop {
        let known = status.wait_for(|status| {
            let members = status.configuration.as_ref();
            members.is_some_and(|members| status.leads || !is_owed(members))
        });
        match known.await {
            Ok(known) if known.configuration.as_ref().is_some_and(is_owed) => {}
            known => return known.is_ok(),
        }
        let role = Role::Voter;
        if let Err(error) = handle.change(Change::SetRole { id, role }).await {
            log::debug!(node = id, error:%; "a member cannot have its vote yet");
            tokio::time::sleep(PAUSE).await;
        }
    }
}
