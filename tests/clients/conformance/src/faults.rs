//! The faults. Each lasts until its effect has been observed, so a slow machine only makes it longer.

use fastrand::Rng;
use ferrolite_client::Client;
use ferrolite_harness::{Cluster, Result, Status, eventually};

use crate::load::{Load, NODES, Operation};

/// The number of writes that must be acknowledged while one node is down.
const WRITES_DURING: usize = 10;
/// The number of writes of each client that must be acknowledged between two faults.
const WRITES_BETWEEN: usize = 8;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    KillLeader,
    KillFollower,
    KillAll,
    PauseLeader,
    PauseFollower,
    /// Both followers are paused until the leader steps down.
    LoseQuorum,
    TransferLeadership,
    /// Another client holds the write lock until a write of each client has timed out.
    HoldLock,
}

impl Fault {
    pub(crate) const ALL: [Self; 8] = [
        Self::KillLeader,
        Self::KillFollower,
        Self::KillAll,
        Self::PauseLeader,
        Self::PauseFollower,
        Self::LoseQuorum,
        Self::TransferLeadership,
        Self::HoldLock,
    ];

    /// Injects the fault and waits for its effect. [`heal`] ends it.
    pub(crate) async fn inject(
        self,
        cluster: &mut Cluster,
        admin: &Client,
        load: &Load,
        rng: &mut Rng,
    ) -> Result<()> {
        let leader = cluster.leader().await?.id;
        let all = cluster.running();
        let except =
            |id| -> Vec<u64> { all.iter().copied().filter(|other| *other != id).collect() };
        let follower = rng.choice(except(leader)).ok_or("there is no follower")?;
        match self {
            Self::KillLeader => kill(cluster, load, &[leader]).await?,
            Self::KillFollower => kill(cluster, load, &[follower]).await?,
            Self::KillAll => return kill(cluster, load, &all).await,
            Self::PauseLeader => {
                cluster.node(leader)?.suspend().await?;
                if !load
                    .clients()
                    .iter()
                    .any(|client| client.leaves_paused_leader())
                {
                    return cluster.leader_among(&except(leader)).await.map(drop);
                }
            }
            Self::PauseFollower => cluster.node(follower)?.suspend().await?,
            Self::LoseQuorum => {
                for id in except(leader) {
                    cluster.node(id)?.suspend().await?;
                }
                return eventually("the leader steps down", async || {
                    Ok(cluster
                        .status(leader)
                        .await
                        .filter(|status| !status.leads)
                        .map(drop))
                })
                .await;
            }
            Self::TransferLeadership => {
                eventually("the transfer of leadership", async || {
                    // A request that fails may still have taken effect, so only the next leader counts.
                    let _ = admin.transfer(follower).await;
                    Ok(cluster
                        .leader_now()
                        .await
                        .filter(|status| status.id != leader))
                })
                .await?;
            }
            Self::HoldLock => {
                let lock = eventually("the write lock", async || {
                    Ok(admin.transaction().await.ok())
                })
                .await?;
                let has_waited = |call: &Operation| {
                    call.request.writes()
                        && call.request.cancel.is_none()
                        && call.completed.is_some()
                };
                load.wait_for_each_client(1, "a blocked write", has_waited)
                    .await?;
                drop(lock);
                return Ok(());
            }
        }
        load.wait_for(
            WRITES_DURING,
            "writes during the fault",
            is_acknowledged_write,
        )
        .await
    }
}

async fn kill(cluster: &mut Cluster, load: &Load, ids: &[u64]) -> Result<()> {
    for id in ids {
        cluster.node(*id)?.kill()?;
    }
    for (index, node) in cluster.nodes().enumerate() {
        if ids.contains(&node.id) {
            load.wait_for_resends(index).await?;
        }
    }
    Ok(())
}

/// Restarts or resumes the nodes, and waits until all are voters.
pub(crate) async fn heal(cluster: &mut Cluster) -> Result<()> {
    cluster.revive().await?;
    eventually("all nodes are voters", async || {
        let voters = cluster
            .statuses()
            .await
            .into_iter()
            .filter(Status::is_voter);
        Ok((voters.count() == NODES).then_some(()))
    })
    .await
}

/// Waits until every client writes again, and then until all are back at full speed for the next fault.
pub(crate) async fn recover(load: &Load) -> Result<()> {
    let what = "acknowledged writes";
    load.wait_for_each_client(WRITES_BETWEEN, what, is_acknowledged_write)
        .await?;
    load.wait_for(load.clients().len(), what, is_acknowledged_write)
        .await
}

fn is_acknowledged_write(call: &Operation) -> bool {
    call.is_ok() && call.request.writes()
}
