//! Leadership transfers and membership changes.

use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;
use ferrolite_node::simulation::SimNode;

use super::network::deafen;
use super::{PATIENCE, ambush, happens, victim};
use crate::plan::Fault;
use crate::trace::Whose;
use crate::world::World;

/// No more machines than this at a time.
const MOST_MACHINES: usize = 6;

pub(super) async fn transfer(world: &World, rng: &mut Rng) {
    let Some(leader) = world.leader() else {
        return;
    };
    let to = if rng.bool() {
        None
    } else {
        victim(world, rng).filter(|to| *to != leader.id())
    };
    happens(
        world,
        Fault::Transfer,
        Whose::Node(leader.id()),
        format!("is to hand over to {to:?}"),
    );
    let deafens =
        world.plan.has(Fault::Partition) && ambush(world, "ambush", Fault::Transfer).bool();
    tokio::join!(hand_over(world, &leader, to), async {
        if deafens {
            deafen(world, leader.id()).await;
        }
    });
}

pub(super) async fn hand_over(world: &World, leader: &SimNode, to: Option<u64>) {
    let suspension = world.suspension(leader.id());
    let transfer = suspension.holds_up(leader.transfer(to));
    if let Ok(Err(error)) = tokio::time::timeout(PATIENCE, transfer).await {
        world.say(
            Whose::Node(leader.id()),
            format!("did not hand over: {error}"),
        );
    }
}

pub(super) async fn members(world: &Rc<World>, rng: &mut Rng) {
    let Some(leader) = world.leader() else {
        return;
    };
    let members = leader.status().members;
    let joins = members.len() < 3 || (members.len() < MOST_MACHINES && rng.bool());
    if joins && world.machines().len() < MOST_MACHINES {
        let id = world.add_machine();
        world.start_node(id, false);
        happens(world, Fault::Members, Whose::Node(id), "is to join");
        let join = world.join(&leader, id);
        let suspension = world.suspension(leader.id());
        let ended = tokio::time::timeout(PATIENCE, suspension.holds_up(join)).await;
        world.say(
            Whose::Node(id),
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
        happens(world, Fault::Members, Whose::Node(id), "is to leave");
        let suspension = world.suspension(leader.id());
        let leave = suspension.holds_up(leader.remove(id));
        match tokio::time::timeout(PATIENCE, leave).await {
            Ok(Ok(())) => {
                world.say(Whose::Node(id), "has left");
                tokio::time::sleep(Duration::from_millis(rng.u64(..500))).await;
                world.cut(id);
                world.with(id, |machine| machine.is_gone = true);
            }
            Ok(Err(error)) => world.say(Whose::Node(id), format!("did not leave: {error}")),
            Err(_) => world.say(Whose::Node(id), "did not leave in time"),
        }
    }
}
