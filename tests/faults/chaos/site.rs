//! The cluster together with its network and disks.

use std::path::Path;
use std::time::Duration;

use ferrolite_client::{Builder, Client, Role};
use ferrolite_harness::{Cluster, Node, Program, Result, eventually};

use crate::disk::Disk;
use crate::network::{self, Network};

/// The parent of the nodes' mount points, on a file system that is private to this run.
const DISKS: &str = "/run/ferrolite-chaos";
/// The options of each node. Short timeouts keep a client that is cut off in a transaction from blocking others for
/// long. A short log makes lagging nodes catch up from snapshots.
const ARGUMENTS: [&str; 6] = [
    "--busy-timeout-ms",
    "1000",
    "--idle-transaction-ms",
    "2000",
    "--log-mib",
    "8",
];

/// The targets of fault injection.
#[derive(Debug)]
pub(crate) struct Site {
    pub(crate) cluster: Cluster,
    pub(crate) network: Network,
    disks: Vec<Disk>,
}

impl Site {
    /// Starts `count` nodes that log under `root`. If the count is even, the last node is a standby. All others are
    /// voters.
    ///
    /// # Errors
    /// Returns an error if the network, a disk or a node cannot be set up.
    pub(crate) async fn start(
        program: &Path,
        root: &Path,
        count: u64,
        disk_mib: u32,
    ) -> Result<Self> {
        let network = Network::make(count).await?;
        let (mut cluster, mut disks) = (Cluster::new(clients()), Vec::new());
        for id in 1..=count {
            let disk = Disk::mount(&Path::new(DISKS).join(id.to_string()), disk_mib).await?;
            let program = Program {
                path: program.to_owned(),
                runner: network::inside(id).map(Into::into).to_vec(),
            };
            let mut node = Node::new(id, network::address(id), disk.data(), root, program);
            node.arguments = ARGUMENTS.map(str::to_owned).to_vec();
            node.arguments.push("--insecure".to_owned());
            disks.push(disk);
            cluster.start(node).await?;
        }
        let status_client = cluster.status_client().ok_or("a cluster without nodes")?;
        // The first three nodes become voters when they join.
        for id in 4..=count {
            let role = match count % 2 {
                0 if id == count => Role::Standby,
                _ => Role::Voter,
            };
            let what = format!("node {id} is what it is to be");
            eventually(&what, async || {
                Ok(status_client.assign(id, role).await.ok())
            })
            .await?;
        }
        eventually("all nodes are what they are to be", async || {
            let known = cluster.statuses().await;
            let voters = known.iter().filter(|status| status.is_voter()).count();
            Ok((voters == (disks.len() - 1) / 2 * 2 + 1).then_some(()))
        })
        .await?;
        Ok(Self {
            cluster,
            network,
            disks,
        })
    }

    /// Returns a node's disk.
    ///
    /// # Errors
    /// Returns an error if there is no node with this ID.
    pub(crate) fn disk(&self, id: u64) -> Result<&Disk> {
        let place = usize::try_from(id)?.checked_sub(1);
        let found = place.and_then(|place| self.disks.get(place));
        found.ok_or_else(|| format!("there is no node {id}").into())
    }

    /// Removes all faults and waits until all nodes are ready.
    ///
    /// # Errors
    /// Returns an error if the network cannot be restored or a node does not start.
    pub(crate) async fn heal(&mut self) -> Result<()> {
        self.network.heal().await?;
        for disk in &self.disks {
            disk.free();
        }
        self.cluster.revive().await
    }
}

/// Returns a client builder with short timeouts. A request that times out has an unknown outcome.
fn clients() -> Builder {
    Client::builder()
        .answer_timeout(Duration::from_secs(3))
        .connect_timeout(Duration::from_millis(500))
        .retry_deadline(Duration::from_secs(1))
}

/// Returns a client builder for a cluster of `nodes` nodes.
pub(crate) fn builder(nodes: u64) -> Builder {
    clients().servers((1..=nodes).map(network::address))
}
