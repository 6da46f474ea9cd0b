//! Clock faults: jumps of the monotonic clock and steps of the wall clock.

use std::time::Duration;

use fastrand::Rng;

use super::{record_fault, victim};
use crate::plan::Fault;
use crate::trace::Source;
use crate::world::World;

/// Sets a wall clock's offset, which stays until it is set again.
pub(super) fn set_wall_clock(world: &World, rng: &mut Rng) {
    let Some(id) = victim(world, rng) else {
        return;
    };
    let minutes = if rng.bool() { 0 } else { rng.i64(-3000..3000) };
    let what = format!("its wall clock is off by {minutes} minutes");
    record_fault(world, Fault::WallClock, Source::Node(id), what);
    world.with(id, |machine| {
        machine.clock.set_wall_offset(minutes * 60_000)
    });
}

pub(super) async fn jump(world: &World, rng: &mut Rng) {
    let Some(id) = victim(world, rng) else {
        return;
    };
    let heartbeat = world.plan.latency_ms.1.max(1) * 10;
    // With leases, the jump is limited to what they must tolerate.
    let ms = if world.plan.lease {
        rng.u64(..=heartbeat / 2)
    } else {
        rng.u64(..5_000)
    };
    record_fault(
        world,
        Fault::Jump,
        Source::Node(id),
        format!("its clock jumps ahead by {ms} ms"),
    );
    world.with(id, |machine| machine.clock.jump(ms));
    // At most one jump per election timeout.
    tokio::time::sleep(Duration::from_millis(heartbeat * 16)).await;
}
