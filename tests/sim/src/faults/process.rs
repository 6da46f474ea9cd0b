//! Process faults: crashes, restarts, suspension and SQL engine failures.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;

use super::network::isolate;
use super::{pause, random_duration, record_fault, victim};
use crate::plan::Fault;
use crate::trace::Source;
use crate::world::{DATABASE, World};

const MAX_RETRANSMISSION_MS: u64 = 500;

pub(super) async fn restart_later(world: &Rc<World>, rng: &mut Rng, id: u64) {
    pause(world, rng).await;
    let is_down = world.node(id).is_none() && world.machines().contains(&id);
    if is_down && !world.is_healed() {
        world.start_node(id, false);
    }
}

pub(super) async fn crash(world: &Rc<World>, rng: &mut Rng) {
    let Some(id) = victim(world, rng) else {
        return;
    };
    record_fault(world, Fault::Crash, Source::Node(id), "loses its power");
    world.power_off(id);
    restart_later(world, rng, id).await;
}

pub(super) async fn torn_crash(world: &Rc<World>, rng: &mut Rng) {
    let Some(id) = victim(world, rng) else {
        return;
    };
    // The machine sometimes crashes again during recovery.
    for _ in 0..3 {
        if world.is_healed() {
            return;
        }
        let changes = rng.u64(0..60);
        world.with(id, |machine| machine.disk.stop_after(changes));
        for _ in 0..200 {
            if world.is_healed()
                || world.with(id, |machine| machine.disk.has_stopped()) == Some(true)
            {
                break;
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        if world.is_healed() || world.with(id, |machine| machine.disk.has_stopped()) != Some(true) {
            return;
        }
        record_fault(
            world,
            Fault::TornCrash,
            Source::Node(id),
            "loses its power in the middle of a write",
        );
        world.power_off(id);
        restart_later(world, rng, id).await;
        if rng.u8(..3) != 0 {
            return;
        }
    }
}

pub(super) async fn blackout(world: &Rc<World>, rng: &mut Rng) {
    record_fault(
        world,
        Fault::Blackout,
        Source::World,
        "all machines lose their power",
    );
    let ids = world.machines();
    for &id in &ids {
        world.power_off(id);
    }
    for id in ids {
        if rng.bool() {
            tokio::time::sleep(Duration::from_millis(rng.u64(..500))).await;
        }
        if world.node(id).is_none() && !world.is_healed() && world.machines().contains(&id) {
            world.start_node(id, false);
        }
    }
}

/// Makes the SQL engine of the main database fail on each node that has it open.
pub(super) fn fail_engine(world: &World) {
    for id in world.machines() {
        if world
            .node(id)
            .is_some_and(|node| node.fail_engine(DATABASE))
        {
            record_fault(
                world,
                Fault::Engine,
                Source::Node(id),
                "its SQL engine fails",
            );
        }
    }
}

pub(super) async fn suspend(world: &World, rng: &mut Rng, fault: Fault) {
    // Pick the leader at least half of the time.
    let leader = world.leader().map(|leader| leader.id());
    let chosen = if rng.bool() {
        leader.or_else(|| victim(world, rng))
    } else {
        victim(world, rng)
    };
    let Some(id) = chosen else {
        return;
    };
    let suspension = world.suspension(id);
    let clock = world.with(id, |machine| Arc::clone(&machine.clock));
    let stopped = clock.filter(|_| fault == Fault::StoppedClock);
    let what = stopped
        .as_ref()
        .map_or("is suspended", |_| "is paused, and its clock stops");
    record_fault(world, fault, Source::Node(id), what);
    suspension.begin();
    let time = random_duration(world, rng);
    let resumption = async {
        tokio::time::sleep(time).await;
        suspension.end();
        world.record(Source::Node(id), "resumes");
    };
    let Some(clock) = stopped else {
        return resumption.await;
    };
    clock.stop_for(time);
    // A paused machine receives no packets, and its peers retransmit them only after a while.
    let silence = time + Duration::from_millis(rng.u64(..MAX_RETRANSMISSION_MS));
    tokio::join!(resumption, isolate(world, id, silence));
}

/// Shuts a node down gracefully. Returns whether the shutdown was clean.
pub(crate) fn stop(world: &World, id: u64) -> bool {
    let Some(node) = world.node(id) else {
        return false;
    };
    let stopped = node.stop();
    let in_order = stopped.is_ok();
    if let Err(error) = stopped {
        world.record(Source::Node(id), format!("did not stop in order: {error}"));
    }
    world.with(id, |machine| {
        if let Some(node) = machine.node.take() {
            node.cut();
        }
        for task in machine.tasks.drain(..) {
            task.abort();
        }
    });
    in_order
}

pub(super) async fn restart(world: &Rc<World>, rng: &mut Rng) {
    for id in world.machines() {
        if world.is_healed() {
            return;
        }
        // A suspended process cannot handle the stop request.
        let suspension = world.suspension(id);
        suspension.gate(async {}).await;
        if world.is_healed() || world.node(id).is_none() {
            continue;
        }
        record_fault(world, Fault::Restart, Source::Node(id), "is stopped");
        stop(world, id);
        tokio::time::sleep(Duration::from_millis(rng.u64(..300))).await;
        if world.node(id).is_none() && !world.is_healed() {
            world.start_node(id, false);
        }
        tokio::time::sleep(Duration::from_millis(rng.u64(..2_000))).await;
    }
}
