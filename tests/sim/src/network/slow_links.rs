//! Slow link scenarios: five nodes with default timeouts transfer megabytes over links of limited bandwidth.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use ferrolite_node::Options;
use ferrolite_node::simulation::{SimNode, SimStatus};
use tokio::sync::mpsc::unbounded_channel;
use tokio::time::sleep;

use super::{Bandwidth, deliver_frames};
use crate::plan::{Fault, Plan};
use crate::roles::until;
use crate::run::{bootstrap, in_virtual_time};
use crate::world::{DATABASE, SCRATCH, World};

const NODES: u64 = 5;
/// The time in which a cluster on fast links comes to rest.
const SETTLING: Duration = Duration::from_secs(3);
const TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// What happens on the slow links.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Traffic {
    /// One transaction writes all data. It ends when all nodes have applied it.
    Transaction,
    /// Two nodes return that missed the data, and receive it from the log.
    CatchUp,
    /// Likewise, but the log no longer has the data.
    Snapshots,
    /// The leader loses power during the transaction. This and the next two end when another node has become the leader.
    LeaderDies,
    /// The leader receives nothing any more.
    LeaderHearsNobody,
    /// Nothing that the leader sends arrives any more.
    NobodyHearsLeader,
}

/// The parameters of a scenario.
#[derive(Debug, Clone, Copy)]
pub struct SlowLinks {
    /// Decides the timeouts and delays.
    pub seed: u64,
    /// What happens.
    pub traffic: Traffic,
    /// The capacity of the links.
    pub bandwidth: Bandwidth,
    /// Whether leaders pace what they send.
    pub is_paced: bool,
    /// The size of the data, in pages.
    pub pages: u64,
}

/// The measurements of a scenario.
#[derive(Debug, Clone, Copy)]
pub struct Transferred {
    /// By how much the highest term has grown.
    pub elections: u64,
    /// The bytes of all entries and snapshots that were sent.
    pub bytes: u64,
    /// The duration of the transfer, or the time from the leader's failure until it was replaced.
    pub time: Duration,
    /// The longest that a linearizable read of another database took on the leader.
    pub slowest_read: Duration,
}

impl SlowLinks {
    /// Runs the scenario.
    ///
    /// # Errors
    /// Returns an error if a statement fails, a node changes its role, or the scenario does not end.
    pub fn run(self) -> Result<Transferred, String> {
        let mut plan = Plan::draw(self.seed, None);
        let defaults = Options::default();
        plan.faults = BTreeSet::from([Fault::Roles, Fault::Silence, Fault::Bandwidth]);
        plan.nodes = NODES;
        plan.latency_ms = (1, 10);
        plan.sync_ms = 3;
        plan.lease = defaults.read_lease;
        plan.absence = defaults.absence;
        (plan.log_bytes, plan.checkpoint_bytes) = match self.traffic {
            Traffic::Snapshots => (64 << 10, 16 << 10),
            _ => (defaults.log_bytes, defaults.checkpoint_bytes),
        };
        in_virtual_time(async {
            let (queue, frames) = unbounded_channel();
            let world = Rc::new(World::new(plan, queue, false));
            world.network.links.is_paced.set(self.is_paced);
            let delivery = tokio::task::spawn_local(deliver_frames(Rc::clone(&world), frames));
            let result = tokio::time::timeout(TIMEOUT, self.scenario(&world)).await;
            delivery.abort();
            let result = result.unwrap_or_else(|_| Err("the scenario does not end".to_owned()));
            world.failure().map_or(result, Err)
        })
    }

    async fn scenario(self, world: &Rc<World>) -> Result<Transferred, String> {
        bootstrap(world).await;
        sleep(SETTLING).await;
        let is_full = |status: &SimStatus| status.voters.len() == 3;
        let voters = until(world, SETTLING, "there are three voters", is_full).await?;
        let leader = world.leader().ok_or("there is no leader")?;
        execute(&leader, SCRATCH, "CREATE TABLE t(a)").await?;
        execute(&leader, DATABASE, "CREATE TABLE t(a)").await?;
        let insert = format!(
            "INSERT INTO t SELECT randomblob(4000) FROM generate_series(1, {})",
            self.pages
        );
        let mut absent = world.machines();
        let is_return = matches!(self.traffic, Traffic::CatchUp | Traffic::Snapshots);
        absent.retain(|id| is_return && !voters.contains(id));
        if is_return {
            absent.iter().for_each(|id| world.power_off(*id));
            execute(&leader, DATABASE, &insert).await?;
            // Later checkpoints let the leader compact its log.
            for _ in 0..4 {
                sleep(Duration::from_millis(200)).await;
                execute(
                    &leader,
                    DATABASE,
                    "INSERT INTO t VALUES (randomblob(20000))",
                )
                .await?;
            }
        }
        sleep(Duration::from_secs(1)).await;

        let links = &world.network.links;
        links.bandwidth.set(Some(self.bandwidth));
        links.data_bytes.set(0);
        let (before, mut began) = (leader.status(), world.now());
        let slowest_read = Cell::new(Duration::ZERO);
        let transfer = async {
            for id in &absent {
                world.start_node(*id, false);
            }
            if !is_return {
                execute(&leader, DATABASE, &insert).await?;
            }
            let last = leader.status().last;
            while (world.nodes().iter()).any(|node| node.status().applied < last) {
                sleep(POLL_INTERVAL).await;
            }
            Ok::<(), String>(())
        };
        if is_return || self.traffic == Traffic::Transaction {
            tokio::select! {
                biased;
                result = transfer => result?,
                error = keep_reading(world, &leader, &slowest_read) => return Err(error),
            }
            if leader.status().voters != before.voters {
                return Err("a voter was replaced".to_owned());
            }
        } else {
            let mut transfer = std::pin::pin!(transfer);
            if tokio::time::timeout(SETTLING, &mut transfer).await.is_ok() {
                return Err("the transaction ended before the leader's failure".to_owned());
            }
            began = world.now();
            self.replace(world, leader.id()).await;
        }
        let term = world.nodes().iter().map(|node| node.status().term).max();
        Ok(Transferred {
            elections: term.unwrap_or(0).saturating_sub(before.term),
            bytes: links.data_bytes.get(),
            time: world.now() - began,
            slowest_read: slowest_read.get(),
        })
    }

    /// Makes the leader fail, and waits until another node has won an election.
    async fn replace(self, world: &World, leader: u64) {
        let others = world.machines().into_iter().filter(|id| *id != leader);
        match self.traffic {
            Traffic::LeaderHearsNobody => {
                (world.network).set_blocked(others.map(|id| (id, leader)).collect());
            }
            Traffic::NobodyHearsLeader => {
                (world.network).set_blocked(others.map(|id| (leader, id)).collect());
            }
            _ => world.power_off(leader),
        }
        let leads = |node: &Rc<SimNode>| node.status().leader == Some(node.id());
        while !(world.nodes().iter()).any(|node| node.id() != leader && leads(node)) {
            sleep(POLL_INTERVAL).await;
        }
    }
}

async fn execute(node: &SimNode, database: &str, sql: &str) -> Result<(), String> {
    let mut session = node.open(database).await.map_err(|it| it.message)?;
    let result = session.execute(sql, Vec::new()).await;
    result.map(drop).map_err(|it| it.message)
}

/// Reads once per second, until a read fails. Returns its error.
async fn keep_reading(world: &World, leader: &SimNode, slowest: &Cell<Duration>) -> String {
    let mut session = match leader.open(SCRATCH).await {
        Ok(session) => session,
        Err(refused) => return refused.message,
    };
    loop {
        sleep(Duration::from_secs(1)).await;
        let began = world.now();
        if let Err(refused) = session.query("SELECT count(*) FROM t", Vec::new()).await {
            return refused.message;
        }
        slowest.set(slowest.get().max(world.now() - began));
    }
}
