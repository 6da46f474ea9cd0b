//! A node that is the only voter of its cluster leads as soon as its vote is on the disk, and nobody else can.
//!
//! Until then it could only say that it knows of no leader, and clients would complain, wait, and ask again. Those of dqlite are used to
//! a server that leads before its start returns. So the start of such a node waits for that, and so do connections that come
//! meanwhile: they are let in when there is somebody to talk to. Where other voters are needed, nothing waits for them.
//!
//! A disk may be full, or hang. Then the node is let go on, so that it can be asked what is wrong.

use std::time::Duration;

use ferrolite_consensus::NodeId;

use crate::replica::event::Status;
use crate::replica::handle::Handle;

/// How long a start waits.
pub(super) const AT_THE_START: Duration = Duration::from_secs(15);
/// How long connections do: less than any client waits for an answer.
pub(super) const AT_THE_DOOR: Duration = Duration::from_millis(1500);

/// Whether a node is about to lead without having to ask anybody.
fn is_about_to_lead(id: NodeId, status: &Status) -> bool {
    let members = status.configuration.as_ref();
    status.leader.is_none()
        && status.halted.is_none()
        && members.is_some_and(|members| members.is_voter(id) && members.is_only_voter(id))
}

/// Waits as long as this node is about to lead, but for no longer than `patience`.
pub(super) async fn until_it_leads(handle: &Handle, patience: Duration) {
    let mut status = handle.status.clone();
    let decided = status.wait_for(|status| !is_about_to_lead(handle.id, status));
    if tokio::time::timeout(patience, decided).await.is_err() {
        log::debug!("this node could lead, and does not yet");
    }
}

#[cfg(test)]
mod tests;
