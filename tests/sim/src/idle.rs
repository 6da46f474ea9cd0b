//! Idle scenario: how often the nodes of an unused cluster wake up.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use ferrolite_node::simulation::SimStatus;
use tokio::sync::mpsc::unbounded_channel;

use crate::network::deliver_frames;
use crate::plan::{Fault, Plan};
use crate::roles::until;
use crate::run::in_virtual_time;
use crate::world::World;

/// The time allowed for the last node's remaining work after it has joined.
const SETTLING: Duration = Duration::from_secs(10);
const SECONDS: u64 = 60;

/// Forms a three-node cluster without clients. Returns the number of wake-ups in one minute for each node, the leader
/// first.
///
/// # Errors
/// Returns an error if the cluster does not form or loses its leader.
pub fn wakes_in_a_minute(seed: u64) -> Result<Vec<u64>, String> {
    wakes(seed, None)
}

/// Like [`wakes_in_a_minute`], with continuous backup enabled.
///
/// # Errors
/// See [`wakes_in_a_minute`].
pub fn wakes_in_a_minute_with_a_backup(seed: u64) -> Result<Vec<u64>, String> {
    wakes(seed, Some(Fault::Bucket))
}

fn wakes(seed: u64, more: Option<Fault>) -> Result<Vec<u64>, String> {
    let mut plan = Plan::draw(seed, None);
    plan.faults = BTreeSet::from([Fault::Roles, Fault::Silence]);
    plan.faults.extend(more);
    plan.keep = None;
    plan.latency_ms = (1, 10);
    in_virtual_time(async {
        let (queue, frames) = unbounded_channel();
        let world = Rc::new(World::new(plan, queue, false));
        let delivery = tokio::task::spawn_local(deliver_frames(Rc::clone(&world), frames));
        let result = count(&world).await;
        delivery.abort();
        world.failure().map_or(result, Err)
    })
}

async fn count(world: &Rc<World>) -> Result<Vec<u64>, String> {
    for nth in 0..3 {
        let id = world.add_machine();
        world.start_node(id, nth == 0);
        until(world, SETTLING, "a node leads", |_| true).await?;
        let leader = world.leader().ok_or("the cluster does not form")?;
        if nth > 0 {
            let joined = world.join(&leader, id).await;
            joined.map_err(|error| error.to_string())?;
        }
    }
    let is_full = |status: &SimStatus| status.voters.len() == 3 && status.committed == status.last;
    until(world, SETTLING, "there are three voters", is_full).await?;
    tokio::time::sleep(SETTLING).await;
    let leader = world.leader().ok_or("nobody leads")?;
    let mut nodes = world.nodes();
    nodes.sort_by_key(|node| node.id() != leader.id());
    let term = leader.status().term;
    let before: Vec<u64> = nodes.iter().map(|node| node.wakes()).collect();
    tokio::time::sleep(Duration::from_secs(SECONDS)).await;
    let after = nodes.iter().zip(before);
    let wakes = after.map(|(node, before)| node.wakes() - before).collect();
    if leader.status().term != term || !leader.status().serves {
        return Err(format!("the leader of term {term} leads no more"));
    }
    Ok(wakes)
}
