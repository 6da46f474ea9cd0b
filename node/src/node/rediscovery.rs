//! Rediscovery: what a node does when it finds no leader for a while.
//!
//! Usually the other nodes are down, and it only has to wait. But all nodes may have moved, so that none knows
//! another's new address and no election can begin. A node that was started with `--join` therefore queries those
//! addresses, even if it has long been a member. It is enough for one node to find the others, since they learn its
//! address from it. The log also suggests this remedy, with the command.

use std::sync::Arc;
use std::time::Duration;

use ferrolite_client::Builder;
use ferrolite_consensus::{NodeId, Role};
use tokio::time::timeout;

use crate::peers::Addresses;
use crate::replica::event::Status;
use crate::replica::handle::Handle;

/// The delay before the first search, as a multiple of the maximum election timeout.
pub(crate) const INITIAL_DELAY_TIMEOUTS: u32 = 4;
/// The delay grows with each search, up to this multiple of the first.
const MAX_DELAY_FACTOR: u32 = 4;
/// Timeout for a server to report its id.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// After this many searches without a leader, advice is logged.
const SEARCHES_BEFORE_ADVICE: u32 = 2;

/// See the [module](self).
pub(crate) struct Rediscovery {
    pub(crate) handle: Handle,
    pub(crate) addresses: Arc<Addresses>,
    /// Addresses at which other nodes may be found.
    pub(crate) servers: Vec<String>,
    /// The client configurations to try, in order of preference.
    pub(crate) clients: Vec<Builder>,
    /// The command that starts this node, as far as it is known here.
    pub(crate) command: String,
    /// The delay before the first search.
    pub(crate) time_limit: Duration,
}

impl Rediscovery {
    /// Runs until the node stops.
    pub(crate) async fn run(self) {
        let mut status = self.handle.status.clone();
        loop {
            let lacks_leader =
                |it: &Status| it.leader.is_none() && it.member(self.handle.id).is_some();
            if status.wait_for(lacks_leader).await.is_err() {
                return;
            }
            let mut searches = 0;
            loop {
                let time_limit = self.time_limit * (searches + 1).min(MAX_DELAY_FACTOR);
                let found = status.wait_for(|status| status.leader.is_some());
                match timeout(time_limit, found).await {
                    Ok(Ok(_)) => break,
                    Ok(Err(_)) => return,
                    Err(_) => {}
                }
                self.search().await;
                searches = searches.saturating_add(1);
                if searches == SEARCHES_BEFORE_ADVICE
                    && !*self.handle.spare_inbox.is_unlisted.borrow()
                {
                    self.advise();
                }
            }
        }
    }

    async fn search(&self) {
        for server in &self.servers {
            let Ok(Some(id)) = timeout(ANSWER_TIMEOUT, self.id_of(server)).await else {
                continue;
            };
            let known = self.handle.address_of(id);
            if id != self.handle.id && known.as_ref().is_some_and(|known| known != server) {
                log::info!(node = id, address:% = server; "found a node at a new address");
                self.addresses.note(id, server.clone(), known);
            }
        }
    }

    fn advise(&self) {
        if self.handle.role() != Some(Role::Voter) {
            return;
        }
        let status = self.handle.status();
        let known: Vec<String> = status
            .members()
            .iter()
            .filter(|member| member.id != self.handle.id)
            .map(|member| format!("{} at {}", member.id, member.address))
            .collect();
        log::warn!(
            "cannot find a leader; known peers: {}. If their addresses have changed, restart this node with the new \
             ones: {} --join HOST:PORT,HOST:PORT",
            known.join(", "),
            self.command
        );
    }

    /// The id of the node at an address.
    async fn id_of(&self, server: &str) -> Option<NodeId> {
        for way in self.clients.iter().cloned() {
            let way = way.connect_timeout(ANSWER_TIMEOUT);
            if let Ok(mut node) = way.node(server).await
                && let Ok(state) = node.status().await
            {
                let state: serde_json::Value = serde_json::from_str(&state).ok()?;
                return state.get("id")?.as_u64();
            }
        }
        None
    }
}
