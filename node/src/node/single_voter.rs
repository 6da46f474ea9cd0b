//! Startup of a single-voter cluster: waits for the node to elect itself.
//!
//! The only voter becomes the leader as soon as its vote is durable, and no other node can. Until then it could only
//! report that there is no leader, and clients would log errors, wait and retry. dqlite's clients expect a server that
//! is the leader when its start returns. The start of such a node therefore waits for the election, and so do
//! connections that arrive in the meantime. If other voters are needed, nothing waits for them.
//!
//! The disk may be full or hung. The wait therefore has a timeout, so that the node can still report what is wrong.

use std::time::Duration;

use ferrolite_consensus::NodeId;

use crate::replica::event::Status;
use crate::replica::handle::Handle;

/// Timeout for the start of a node.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(15);
/// Timeout for new connections, shorter than any client's response timeout.
pub(super) const ACCEPT_TIMEOUT: Duration = Duration::from_millis(1500);

/// Whether the node is about to become the leader without needing another vote.
fn is_about_to_lead(id: NodeId, status: &Status) -> bool {
    let members = status.configuration.as_ref();
    status.leader.is_none()
        && status.halted.is_none()
        && members.is_some_and(|members| members.is_voter(id) && members.is_only_voter(id))
}

/// Waits while this node is about to become the leader, for at most `time_limit`.
pub(super) async fn wait_for_self_election(handle: &Handle, time_limit: Duration) {
    let mut status = handle.status.clone();
    let decided = status.wait_for(|status| !is_about_to_lead(handle.id, status));
    if tokio::time::timeout(time_limit, decided).await.is_err() {
        log::debug!("the only voter has not become leader yet");
    }
}

#[cfg(test)]
mod tests;
