//! Network faults: partitions and silent connections.

use std::collections::BTreeSet;
use std::time::Duration;

use fastrand::Rng;

use super::{a_while, ambush, happens, victim};
use crate::plan::Fault;
use crate::trace::Whose;
use crate::world::World;

/// The network is cut between those who are `deaf` and those whom they do not hear, for so long.
async fn cut_network(
    world: &World,
    whose: Whose,
    deaf: BTreeSet<(u64, u64)>,
    told: impl Into<String>,
    time: Duration,
    told_after: &str,
) {
    happens(world, Fault::Partition, whose, told);
    world.weather.set_deaf(deaf);
    tokio::time::sleep(time).await;
    if !world.is_healed() {
        world.weather.set_deaf(BTreeSet::new());
        world.say(whose, told_after);
    }
}

pub(super) async fn partition(world: &World, rng: &mut Rng) {
    let ids = world.machines();
    let Some(&alone) = rng.choice(&ids) else {
        return;
    };
    let mut deaf = BTreeSet::new();
    let shape = rng.u8(..4);
    let half: BTreeSet<u64> = ids.iter().copied().filter(|_| rng.bool()).collect();
    for &from in &ids {
        for &to in &ids {
            let cut = match shape {
                // One node neither hears nor is heard.
                0 => from == alone || to == alone,
                // It is heard and hears nothing, or the other way round.
                1 => to == alone,
                2 => from == alone,
                // Two camps, or only some pairs.
                _ if rng.u8(..10) == 0 => rng.bool(),
                _ => half.contains(&from) != half.contains(&to),
            };
            if cut && from != to {
                deaf.insert((from, to));
            }
        }
    }
    let told: Vec<_> = deaf
        .iter()
        .map(|(from, to)| format!("{from}-/->{to}"))
        .collect();
    let told = format!("the network is cut: {}", told.join(" "));
    let time = a_while(world, rng);
    let after = "the network is whole again";
    cut_network(world, Whose::World, deaf, told, time, after).await;
}

/// All connections of one node go silent, as when it moves, or some of all.
pub(super) fn silence(world: &World, rng: &mut Rng) {
    let moved = victim(world, rng).filter(|_| rng.bool());
    let whose = moved.map_or(Whose::World, Whose::Node);
    happens(world, Fault::Silence, whose, "connections go silent");
    world.weather.connections.silence(|from, to| match moved {
        Some(moved) => from == moved || to == moved,
        None => rng.bool(),
    });
}

/// A leader whose disk is slow is alone from some moment on: what it was to do to its files before, it does with what no quorum
/// has on its way, and never will have.
pub(super) async fn cut_off(world: &World, leader: u64) {
    let mut ambush = ambush(world, "cut off", Fault::SlowDisk);
    if ambush.bool() {
        return;
    }
    tokio::time::sleep(Duration::from_millis(ambush.u64(..600))).await;
    if world.is_healed() {
        return;
    }
    isolate(world, leader, world.plan.pause).await;
}

/// A node neither hears nor is heard, for so long.
pub(super) async fn isolate(world: &World, id: u64, time: Duration) {
    let others = world.machines().into_iter().filter(|other| *other != id);
    let deaf = others
        .flat_map(|other| [(other, id), (id, other)])
        .collect();
    let (told, after) = ("is cut off from all others", "is among the others again");
    cut_network(world, Whose::Node(id), deaf, told, time, after).await;
}

/// A leader that hands over hears nobody from that moment on: it learns of its successor as late as can be.
pub(super) async fn deafen(world: &World, leader: u64) {
    let others = world.machines().into_iter().filter(|id| *id != leader);
    let deaf = others.map(|id| (id, leader)).collect();
    let (told, after) = ("hears nobody any more", "hears the others again");
    let whose = Whose::Node(leader);
    cut_network(world, whose, deaf, told, world.plan.pause, after).await;
}
