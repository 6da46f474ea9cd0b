//! File accidents: files of a stopped node are deleted, truncated, rolled back, or replaced with those of another node.
//!
//! The node must catch up, refuse to start, or stop. In the last two cases the operator replaces it.

use std::collections::BTreeSet;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;
use ferrolite_node::simulation::{SimStatus, database_place, log_place};
use ferrolite_wal::backend::{Backend, FaultBackend};
use tokio::time::{sleep, timeout};

use super::{OPERATION_TIMEOUT, pause, record_fault, stop};
use crate::plan::Fault;
use crate::trace::Source;
use crate::world::{DATABASE, World};

/// The time limit for returning to full strength, once the other faults have ended.
const REPAIR_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) async fn file_accident(world: &Rc<World>, rng: &mut Rng) {
    // The oldest machine is also the one that corruption affects, so only one node is ever damaged.
    let [id, peer, ..] = world.machines()[..] else {
        return;
    };
    let image = |id| world.with(id, |machine| machine.disk.fork());
    let (Some(old), Some(before)) = (image(id), world.leader().map(|it| it.status())) else {
        return;
    };
    pause(world, rng).await;
    world.suspension(id).gate(async {}).await;
    if !world.is_running() || world.has_read_errors.get() || !can_lose(world, id, &before) {
        return;
    }
    if rng.bool() {
        stop(world, id);
    }
    world.power_off(id);
    let (how, source, percent) = match rng.u8(..6) {
        0 => ("deleted", Some(FaultBackend::new()), 100),
        1 => ("emptied", image(id), 0),
        2 => ("halved", image(id), 50),
        3 => ("replaced with another node's", image(peer), 100),
        _ => ("rolled back", Some(old), 100),
    };
    let disk = world.with(id, |machine| machine.disk.clone());
    let Some((disk, source)) = disk.zip(source) else {
        return;
    };
    // A full disk may interrupt the accident, which is an accident too.
    let what =
        replace_files(&disk, &source, percent, rng).unwrap_or_else(|error| error.to_string());
    record_fault(
        world,
        Fault::Files,
        Source::Node(id),
        format!("{how}: {what}"),
    );
    world.damaged.set(Some(id));
    if repair(world, id).await.is_none() {
        world.fail(format!("node {id} is neither repaired nor replaced"));
    }
    world.damaged.set(None);
}

/// Returns whether the voters have long been the same, and are a quorum without this node.
fn can_lose(world: &World, id: u64, before: &SimStatus) -> bool {
    let agrees = |voter: &u64| {
        let status = world.node(*voter).map(|node| node.status());
        status.is_some_and(|now| now.voters == before.voters && now.applied > before.last)
    };
    before.voters.len() >= 3 && before.voters.contains(&id) && before.voters.iter().all(agrees)
}

/// Replaces a file, the files of a database, or a subdirectory with a percentage of those in `source`. Returns their names.
fn replace_files(
    disk: &FaultBackend,
    source: &FaultBackend,
    percent: u64,
    rng: &mut Rng,
) -> io::Result<String> {
    let place = rng.u8(..3);
    let directory = |disk: &FaultBackend| match (place, database_place(disk, DATABASE)) {
        (0, Some((pages, _))) => pages,
        (1, _) => log_place(disk),
        _ => disk.clone(),
    };
    let (to, from) = (directory(disk), directory(source));
    let mut names: BTreeSet<_> = to.list()?.into_iter().chain(from.list()?).collect();
    let chosen = rng.choice(&names).cloned().unwrap_or_default();
    match rng.u8(..3) {
        0 if place < 2 => {}
        1 => names.retain(|name| name.split('.').next() == chosen.split('.').next()),
        _ => names.retain(|name| *name == chosen),
    }
    for name in &names {
        let file = to.open(name, true)?;
        let Ok(original) = from.open(name, false) else {
            to.remove(name)?;
            continue;
        };
        let mut bytes = vec![0; usize::try_from(original.len()? * percent / 100).unwrap_or(0)];
        original.read_at(0, &mut bytes)?;
        file.set_len(0)?;
        file.write_at(0, &bytes)?;
        file.sync()?;
    }
    to.sync()?;
    Ok(Vec::from_iter(names).join(", "))
}

/// Starts the damaged node, and waits until it or its replacement has caught up.
async fn repair(world: &Rc<World>, id: u64) -> Option<()> {
    world.start_node(id, false);
    caught_up(world, id).await?;
    if world.machines().contains(&id) {
        return Some(());
    }
    retry(world, async || {
        let leader = world.leader()?;
        let status = leader.status();
        if status.members.iter().all(|(member, _)| *member != id) {
            return (status.committed == status.last).then_some(());
        }
        world
            .suspension(leader.id())
            .gate(leader.remove(id))
            .await
            .ok()
    })
    .await?;
    let new = world.add_machine();
    world.start_node(new, false);
    world.record(Source::Node(new), format!("replaces node {id}"));
    retry(world, async || {
        let leader = world.leader()?;
        world
            .suspension(leader.id())
            .gate(world.join(&leader, new))
            .await
            .ok()
    })
    .await?;
    caught_up(world, new).await
}

/// Waits until a node has applied a leader's whole log, is a spare, or has given up.
async fn caught_up(world: &World, id: u64) -> Option<()> {
    let mut goal = None;
    retry(world, async || {
        if !world.machines().contains(&id) {
            return Some(());
        }
        let (leader, node) = (world.leader()?.status(), world.node(id)?.status());
        let goal = leader.last.min(*goal.get_or_insert(leader.last));
        let follows = node.leader == leader.leader && node.applied >= goal;
        (node.halted.is_none() && (follows || !leader.members.contains(&(id, true)))).then_some(())
    })
    .await
}

async fn retry(world: &World, mut attempt: impl AsyncFnMut() -> Option<()>) -> Option<()> {
    while world.now() < world.plan.time + REPAIR_TIMEOUT && world.failure().is_none() {
        sleep(Duration::from_millis(100)).await;
        if let Ok(Some(())) = timeout(OPERATION_TIMEOUT, attempt()).await {
            return Some(());
        }
    }
    None
}
