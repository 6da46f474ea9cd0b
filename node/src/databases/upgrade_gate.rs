//! The upgrade gate: virtual tables may be created or imported only if every member can open them as the leader.
//!
//! A node learns this from a peer's handshake. Downgrades are not supported, so the fact holds for that peer's data
//! directory from then on. Nodes therefore gossip it and save it, and a member that is down does not close the gate
//! after a failover or restart. The file is only a cache, and is ignored if it is corrupt.
//!
//! ```text
//! "FRLTUPGR" · the list, encoded as a peer message · u32 CRC-32 of all preceding bytes
//! ```

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ferrolite_consensus::{Configuration, Incarnation, Member, NodeId};
use ferrolite_wal::backend::Backend;
use parking_lot::Mutex;

use super::live::{LiveDatabase, Registry};
use crate::environment::record_file;
use crate::messages::upgraded::{MAX_NODES, UpgradedNodes};

const FILE: &str = "upgraded";
const MAGIC: &[u8] = b"FRLTUPGR";

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct UpgradeGate {
    own_id: NodeId,
    registry: Arc<Registry>,
    state: Mutex<State>,
    revision: AtomicU64,
    /// Serializes writes of the file.
    saving: Mutex<()>,
}

#[derive(Debug)]
struct State {
    /// The members other than this node.
    peers: Vec<Member>,
    upgraded: BTreeSet<(NodeId, Incarnation)>,
}

impl State {
    fn of(&self, member: &Member) -> impl Iterator<Item = (NodeId, Incarnation)> {
        let known = self
            .upgraded
            .range((member.id, 0)..=(member.id, Incarnation::MAX));
        known.copied().filter(|(_, it)| member.accepts(*it))
    }

    fn upgraded_peers(&self) -> impl Iterator<Item = (NodeId, Incarnation)> {
        self.peers.iter().flat_map(|member| self.of(member))
    }

    fn blocking_member(&self) -> Option<NodeId> {
        let mut peers = self.peers.iter();
        Some(peers.find(|member| self.of(member).next().is_none())?.id)
    }
}

impl UpgradeGate {
    pub(crate) fn open(own_id: NodeId, directory: &dyn Backend, registry: Arc<Registry>) -> Self {
        let upgraded = load(directory).into_iter().flat_map(|it| it.0).collect();
        Self {
            own_id,
            registry,
            state: Mutex::new(State {
                peers: Vec::new(),
                upgraded,
            }),
            revision: AtomicU64::new(0),
            saving: Mutex::default(),
        }
    }

    /// A member that is not known to support virtual tables.
    pub(crate) fn blocking_member(&self) -> Option<NodeId> {
        self.state.lock().blocking_member()
    }

    /// Allows or forbids new virtual tables in these databases.
    pub(crate) fn apply(&self, databases: &[Arc<LiveDatabase>]) {
        // The lock keeps an outdated decision from overwriting a newer one.
        let state = self.state.lock();
        let is_open = state.blocking_member().is_none();
        for database in databases {
            database.sql.set_virtual_tables_allowed(is_open);
        }
    }

    /// Changes the state. Returns whether the list has changed and should be [saved](Self::save).
    fn update(&self, change: impl FnOnce(&mut State)) -> bool {
        let mut state = self.state.lock();
        let before = state.upgraded.clone();
        change(&mut state);
        let has_changed = state.upgraded != before;
        drop(state);
        self.apply(&self.registry.all());
        if has_changed {
            self.gossip_again();
        }
        has_changed
    }

    pub(crate) fn set_members(&self, configuration: Option<&Configuration>) {
        let members = configuration.into_iter().flat_map(Configuration::members);
        let peers = members.filter(|member| member.id != self.own_id);
        self.update(|state| state.peers = peers.cloned().collect());
        self.gossip_again();
    }

    /// Records nodes that support virtual tables. Returns whether any of them is new.
    pub(crate) fn add(&self, nodes: &[(NodeId, Incarnation)]) -> bool {
        self.update(|state| {
            state.upgraded.extend(nodes);
            if state.upgraded.len() > MAX_NODES {
                state.upgraded = state.upgraded_peers().take(MAX_NODES).collect();
            }
        })
    }

    /// Records that an older version runs under this id. Returns whether the id was listed.
    pub(crate) fn remove(&self, id: NodeId) -> bool {
        self.update(|state| state.upgraded.retain(|(known, _)| *known != id))
    }

    /// A number that changes whenever the peers should receive the [gossip](Self::gossip) again.
    pub(crate) fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    pub(crate) fn gossip_again(&self) {
        self.revision.fetch_add(1, Ordering::Release);
    }

    pub(crate) fn gossip(&self) -> UpgradedNodes {
        UpgradedNodes(self.state.lock().upgraded_peers().collect())
    }

    /// Writes the file. Blocks on the disk.
    pub(crate) fn save(&self, directory: &dyn Backend) -> std::io::Result<()> {
        let _saving = self.saving.lock();
        let nodes = UpgradedNodes(self.state.lock().upgraded.iter().copied().collect());
        record_file::write_hint(directory, FILE, &encode(&nodes))
    }
}

fn load(directory: &dyn Backend) -> Option<UpgradedNodes> {
    let bytes = record_file::read_hint(directory, FILE, (MAX_NODES + 1) * 16)?;
    decode(&bytes)
}

fn encode(nodes: &UpgradedNodes) -> Vec<u8> {
    record_file::seal([MAGIC, &nodes.encode()].concat())
}

fn decode(bytes: &[u8]) -> Option<UpgradedNodes> {
    UpgradedNodes::decode(record_file::unseal(bytes)?.strip_prefix(MAGIC)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_golden_file_is_read_and_written() {
        let mut golden = *include_bytes!("../../tests/golden/upgraded-1");
        let nodes = UpgradedNodes(vec![(2, 7), (3, 1 << 40)]);
        assert_eq!(encode(&nodes), golden);
        assert_eq!(decode(&golden), Some(nodes));
        golden[10] ^= 1;
        assert_eq!(decode(&golden), None);
    }
}
