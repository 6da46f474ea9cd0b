//! Role management scenario: automatic replacement of voters over several minutes of virtual time.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use ferrolite_node::simulation::SimStatus;
use tokio::sync::mpsc::unbounded_channel;

use crate::network::deliver_frames;
use crate::plan::{Fault, Plan};
use crate::run::in_virtual_time;
use crate::world::World;

const NODES: u64 = 5;
/// An absence that is too short for a voter to be replaced.
const RESTART: Duration = Duration::from_secs(3);
/// The time limit for each step.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The time after which no further role changes are expected.
const LATER: Duration = Duration::from_secs(60);

/// Five nodes in `racks` failure domains form a cluster with a target of `standbys` standbys. A voter restarts, then
/// crashes and returns after it has been replaced. Finally, two other voters crash.
///
/// # Errors
/// Returns a description of the step that failed, followed by the trace.
pub fn a_dead_voter_is_replaced(seed: u64, racks: u64, standbys: usize) -> Result<(), String> {
    let mut plan = Plan::draw(seed, None);
    plan.faults = BTreeSet::from([Fault::Roles]);
    plan.absence = RESTART * 2;
    plan.racks = racks;
    plan.standbys = standbys;
    in_virtual_time(async {
        let (queue, frames) = unbounded_channel();
        let world = Rc::new(World::new(plan, queue, false));
        let delivery = tokio::task::spawn_local(deliver_frames(Rc::clone(&world), frames));
        let result = scenario(&world).await;
        delivery.abort();
        let result = result.and_then(|()| world.failure().map_or(Ok(()), Err));
        result.map_err(|why| {
            let lines = world.trace.lines();
            let lines: Vec<_> = lines.iter().map(ToString::to_string).collect();
            format!("{why}\n{}", lines.join("\n"))
        })
    })
}

async fn scenario(world: &Rc<World>) -> Result<(), String> {
    for nth in 0..NODES {
        let id = world.add_machine();
        world.start_node(id, nth == 0);
        until(world, TIMEOUT, "a node leads", |_| true).await?;
        let leader = world.leader().ok_or("the cluster does not form")?;
        if nth > 0 {
            let joined = world.join(&leader, id).await;
            joined.map_err(|error| error.to_string())?;
        }
    }
    // Until that configuration is committed, both of the previous two voters are required.
    let is_full = |status: &SimStatus| status.voters.len() == 3 && status.committed == status.last;
    let before = until(world, TIMEOUT, "there are three voters", is_full).await?;
    let dead = follower(world, &before)?;
    world.power_off(dead);
    tokio::time::sleep(RESTART).await;
    world.start_node(dead, false);
    tokio::time::sleep(TIMEOUT).await;
    let still = |status: &SimStatus| status.voters == before;
    until(world, Duration::ZERO, "who is soon back stays", still).await?;

    world.power_off(dead);
    let replaced = |status: &SimStatus| status.voters.len() == 3 && !status.voters.contains(&dead);
    let after = until(world, TIMEOUT, "a standby has its place", replaced).await?;
    world.start_node(dead, false);
    tokio::time::sleep(TIMEOUT).await;
    let same = |status: &SimStatus| status.voters == after;
    until(world, Duration::ZERO, "it comes back without a vote", same).await?;
    keeps_data(world, dead)?;

    tokio::time::sleep(LATER).await;
    let racks = |voters: &[u64]| {
        let racks = voters.iter().map(|id| id % world.plan.racks);
        racks.collect::<BTreeSet<_>>().len()
    };
    let is_spread = |status: &SimStatus| racks(&status.voters) == racks(&[1, 2, 3]);
    let spread = until(world, Duration::ZERO, "no two can fail together", is_spread).await?;
    if racks(&after) == racks(&spread) && after != spread {
        return Err(format!("{spread:?} vote instead of {after:?}, for nothing"));
    }
    tokio::time::sleep(LATER).await;
    let rests = |status: &SimStatus| status.voters == spread;
    let mut voters = until(world, Duration::ZERO, "roles have come to rest", rests).await?;
    keeps_data(world, dead)?;

    // This leaves three nodes, including the one that lost its vote.
    for _ in 0..2 {
        let gone = follower(world, &voters)?;
        world.power_off(gone);
        let replaced = |status: &SimStatus| {
            status.voters.len() == 3
                && !status.voters.contains(&gone)
                && status.committed == status.last
        };
        voters = until(world, TIMEOUT, "whoever is left votes", replaced).await?;
    }
    Ok(())
}

/// Returns the last voter that is not the leader.
fn follower(world: &World, voters: &[u64]) -> Result<u64, String> {
    let leader = world.leader().map(|leader| leader.id());
    let found = voters.iter().rev().find(|id| Some(**id) != leader);
    found
        .copied()
        .ok_or_else(|| "nobody but the leader votes".to_owned())
}

/// Checks that the node has caught up as a standby or, if no standbys are configured, that it stores no data.
fn keeps_data(world: &World, id: u64) -> Result<(), String> {
    let wanted = world.plan.standbys > 0;
    let found = || {
        let (leader, node) = (world.leader()?.status(), world.node(id)?.status());
        let as_wanted = leader.members.contains(&(id, wanted));
        (as_wanted && (!wanted || node.applied == leader.applied)).then_some(())
    };
    found().ok_or_else(|| format!("not so: node {id} follows the log: {wanted}"))
}

/// Waits until the leader's status satisfies `condition`, and returns the voters.
pub(crate) async fn until(
    world: &World,
    timeout: Duration,
    what: &str,
    condition: impl Fn(&SimStatus) -> bool,
) -> Result<Vec<u64>, String> {
    let deadline = world.now() + timeout;
    loop {
        let status = world.leader().map(|leader| leader.status());
        if let Some(status) = status.as_ref().filter(|status| condition(status)) {
            return Ok(status.voters.clone());
        }
        if world.now() >= deadline {
            return Err(format!("not so: {what}; the leader says {status:?}"));
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
