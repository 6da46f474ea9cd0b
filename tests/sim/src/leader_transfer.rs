//! Leadership transfer scenario: the leader steps down while it uploads a snapshot.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::mpsc::unbounded_channel;

use crate::bucket::Outage;
use crate::checks;
use crate::network::deliver_frames;
use crate::plan::{Fault, Plan};
use crate::roles::until;
use crate::run::{bootstrap, in_virtual_time};
use crate::world::World;

/// The time limit for each step.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The bucket stops responding after `uploads` uploads. The leader of a three-node cluster then transfers leadership,
/// and must follow its successor.
///
/// # Errors
/// Returns a description of the step that failed.
pub fn a_leader_hands_over_while_it_backs_up(uploads: u32) -> Result<(), String> {
    let mut plan = Plan::draw(1, None);
    plan.faults = BTreeSet::from([Fault::Bucket]);
    plan.nodes = 3;
    plan.snapshot_log_bytes = 1;
    in_virtual_time(async {
        let (queue, frames) = unbounded_channel();
        let world = Rc::new(World::new(plan, queue, false));
        let delivery = tokio::task::spawn_local(deliver_frames(Rc::clone(&world), frames));
        let result = scenario(&world, uploads).await;
        delivery.abort();
        world.failure().map_or(result, Err)
    })
}

async fn scenario(world: &Rc<World>, uploads: u32) -> Result<(), String> {
    bootstrap(world).await;
    checks::progress(world).await;
    let outage = Outage {
        uploads,
        is_kept: false,
    };
    let silent = tokio::time::timeout(TIMEOUT, world.bucket.next(outage)).await;
    let silent = silent.map_err(|_| "nothing is backed up")?;
    let leader = world.leader().filter(|leader| Some(leader.id()) == silent);
    let leader = leader.ok_or("another node leads than the one that backs up")?;
    let handed = leader.transfer(None).await;
    handed.map_err(|error| error.to_string())?;
    let is_next = |id| Some(id) != silent;
    until(world, TIMEOUT, "another node leads", |status| {
        status.leader.is_some_and(is_next)
    })
    .await?;
    let next = world.leader().ok_or("nobody leads")?;
    let last = next.status().last;
    tokio::time::sleep(TIMEOUT).await;
    if leader.status().applied < last {
        return Err("who led before does not follow".to_owned());
    }
    if !next.is_backed_up() {
        return Err("the next leader does not back up".to_owned());
    }
    Ok(())
}
