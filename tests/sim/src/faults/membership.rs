//! Leadership transfers and membership changes.

use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;
use ferrolite_node::simulation::SimNode;

use super::network::block_inbound;
use super::{OPERATION_TIMEOUT, record_fault, secondary_rng, victim};
use crate::plan::Fault;
use crate::trace::Source;
use crate::world::World;

/// The maximum number of machines at one time.
const MAX_MACHINES: usize = 6;

pub(super) async fn transfer(world: &World, rng: &mut Rng) {
    let Some(leader) = world.leader() else {
        return;
    };
    let to = if rng.bool() {
        None
    } else {
        victim(world, rng).filter(|to| *to != leader.id())
    };
    record_fault(
        world,
        Fault::Transfer,
        Source::Node(leader.id()),
        format!("is to hand over to {to:?}"),
    );
    let blocks_inbound =
        world.plan.has(Fault::Partition) && secondary_rng(world, "ambush", Fault::Transfer).bool();
    tokio::join!(hand_over(world, &leader, to), async {
        if blocks_inbound {
            block_inbound(world, leader.id()).await;
        }
    });
}

pub(super) async fn hand_over(world: &World, leader: &SimNode, to: Option<u64>) {
    let suspension = world.suspension(leader.id());
    let transfer = suspension.gate(leader.transfer(to));
    if let Ok(Err(error)) = tokio::time::timeout(OPERATION_TIMEOUT, transfer).await {
        world.record(
            Source::Node(leader.id()),
            format!("did not hand over: {error}"),
        );
    }
}

pub(super) async fn members(world: &Rc<World>, rng: &mut Rng) {
    let Some(leader) = world.leader() else {
        return;
    };
    // An operator completes one repair before changing anything else.
    if world.damaged.get().is_some() {
        return;
    }
    let members = leader.status().members;
    let joins = members.len() < 3 || (members.len() < MAX_MACHINES && rng.bool());
    if joins && world.machines().len() < MAX_MACHINES {
        let id = world.add_machine();
        world.start_node(id, false);
        record_fault(world, Fault::Members, Source::Node(id), "is to join");
        let join = world.join(&leader, id);
        let suspension = world.suspension(leader.id());
        let ended = tokio::time::timeout(OPERATION_TIMEOUT, suspension.gate(join)).await;
        world.record(
            Source::Node(id),
            match ended {
                Ok(Ok(())) => "has joined".to_owned(),
                Ok(Err(error)) => format!("did not join: {error}"),
                Err(_) => "did not join in time".to_owned(),
            },
        );
    } else if members.len() > 3 {
        let Some((id, _)) = rng.choice(members) else {
            return;
        };
        if !world.redundancy().allows_removal(&leader.status(), id) {
            return;
        }
        record_fault(world, Fault::Members, Source::Node(id), "is to leave");
        let suspension = world.suspension(leader.id());
        let leave = suspension.gate(leader.remove(id));
        match tokio::time::timeout(OPERATION_TIMEOUT, leave).await {
            Ok(Ok(())) => {
                world.record(Source::Node(id), "has left");
                tokio::time::sleep(Duration::from_millis(rng.u64(..500))).await;
                world.power_off(id);
                world.with(id, |machine| machine.is_gone = true);
            }
            Ok(Err(error)) => world.record(Source::Node(id), format!("did not leave: {error}")),
            Err(_) => world.record(Source::Node(id), "did not leave in time"),
        }
    }
}
