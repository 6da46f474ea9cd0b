//! Roles that the cluster gives by itself, over minutes that pass in a moment.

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
/// So long a voter may be away and stays one.
const RESTART: Duration = Duration::from_secs(3);
/// What takes no longer than it has to.
const TIMEOUT: Duration = Duration::from_secs(10);
/// By then every change is made that will be.
const LATER: Duration = Duration::from_secs(60);

/// Five nodes join, in so many failure domains, of which so many are to be standbys. A voter is started again; then it dies, and
/// comes back after its place was given to another; at last two others die.
///
/// # Errors
/// What went otherwise than it should.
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
    // Before that is committed, both of the two that voted before are needed.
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

    // Three are left then, and the one that has lost its vote is among them.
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

/// The last of the voters that does not lead.
fn follower(world: &World, voters: &[u64]) -> Result<u64, String> {
    let leader = world.leader().map(|leader| leader.id());
    let found = voters.iter().rev().find(|id| Some(**id) != leader);
    found
        .copied()
        .ok_or_else(|| "nobody but the leader votes".to_owned())
}

/// Whether the node keeps the data, as the leader has it; or does not, if there are to be no standbys.
fn keeps_data(world: &World, id: u64) -> Result<(), String> {
    let wanted = world.plan.standbys > 0;
    let found = || {
        let (leader, node) = (world.leader()?.status(), world.node(id)?.status());
        let as_wanted = leader.members.contains(&(id, wanted));
        (as_wanted && (!wanted || node.applied == leader.applied)).then_some(())
    };
    found().ok_or_else(|| format!("not so: node {id} follows the log: {wanted}"))
}

/// Waits until it is so, as the leader knows it, and returns the voters.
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
