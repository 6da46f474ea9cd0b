//! Network faults: partitions and silent connections.

use std::collections::BTreeSet;
use std::time::Duration;

use fastrand::Rng;

use super::{random_duration, record_fault, secondary_rng, victim};
use crate::plan::Fault;
use crate::trace::Source;
use crate::world::World;

/// Drops all frames between the `(from, to)` pairs in `blocked` for `time`.
async fn cut_network(
    world: &World,
    source: Source,
    blocked: BTreeSet<(u64, u64)>,
    message: impl Into<String>,
    time: Duration,
    healed_message: &str,
) {
    record_fault(world, Fault::Partition, source, message);
    world.network.set_blocked(blocked);
    tokio::time::sleep(time).await;
    if !world.is_healed() {
        world.network.set_blocked(BTreeSet::new());
        world.record(source, healed_message);
    }
}

pub(super) async fn partition(world: &World, rng: &mut Rng) {
    let ids = world.machines();
    let Some(&alone) = rng.choice(&ids) else {
        return;
    };
    let mut blocked = BTreeSet::new();
    let shape = rng.u8(..4);
    let half: BTreeSet<u64> = ids.iter().copied().filter(|_| rng.bool()).collect();
    for &from in &ids {
        for &to in &ids {
            let cut = match shape {
                // One node is isolated in both directions.
                0 => from == alone || to == alone,
                // One node is isolated in one direction.
                1 => to == alone,
                2 => from == alone,
                // Two groups, or only some pairs.
                _ if rng.u8(..10) == 0 => rng.bool(),
                _ => half.contains(&from) != half.contains(&to),
            };
            if cut && from != to {
                blocked.insert((from, to));
            }
        }
    }
    let message: Vec<_> = blocked
        .iter()
        .map(|(from, to)| format!("{from}-/->{to}"))
        .collect();
    let message = format!("the network is cut: {}", message.join(" "));
    let time = random_duration(world, rng);
    let after = "the network is whole again";
    cut_network(world, Source::World, blocked, message, time, after).await;
}

/// Silences all connections of one node, as when it moves, or a random subset of all connections.
pub(super) fn silence(world: &World, rng: &mut Rng) {
    let moved = victim(world, rng).filter(|_| rng.bool());
    let source = moved.map_or(Source::World, Source::Node);
    record_fault(world, Fault::Silence, source, "connections go silent");
    world.network.connections.silence(|from, to| match moved {
        Some(moved) => from == moved || to == moved,
        None => rng.bool(),
    });
}

/// Isolates a leader with a slow disk at a random time. Its pending file operations then run while it has entries that
/// no quorum has or ever will have.
pub(super) async fn cut_off(world: &World, leader: u64) {
    let mut secondary_rng = secondary_rng(world, "cut off", Fault::SlowDisk);
    if secondary_rng.bool() {
        return;
    }
    tokio::time::sleep(Duration::from_millis(secondary_rng.u64(..600))).await;
    if world.is_healed() {
        return;
    }
    isolate(world, leader, world.plan.pause).await;
}

/// Isolates a node in both directions for `time`.
pub(super) async fn isolate(world: &World, id: u64, time: Duration) {
    let others = world.machines().into_iter().filter(|other| *other != id);
    let blocked = others
        .flat_map(|other| [(other, id), (id, other)])
        .collect();
    let (message, after) = ("is cut off from all others", "is among the others again");
    cut_network(world, Source::Node(id), blocked, message, time, after).await;
}

/// Blocks all frames to a leader that is transferring leadership, so that it learns of its successor as late as
/// possible.
pub(super) async fn block_inbound(world: &World, leader: u64) {
    let others = world.machines().into_iter().filter(|id| *id != leader);
    let blocked = others.map(|id| (id, leader)).collect();
    let (message, after) = ("hears nobody any more", "hears the others again");
    let source = Source::Node(leader);
    cut_network(world, source, blocked, message, world.plan.pause, after).await;
}
