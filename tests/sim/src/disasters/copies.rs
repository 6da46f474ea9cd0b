//! A copy of a member's disk starts at another address.

use std::time::Duration;

use fastrand::Rng;
use ferrolite_node::simulation::Original;
use tokio::time::sleep;

use super::{Outcome, Site, images};
use crate::faults::stop;
use crate::roles::until;

/// No node may admit the copy, whether its original runs, is paused, or has crashed after further writes. The copy must
/// stop, and the original must remain a member. A copy that lacks nothing of a stopped original is a move.
pub(super) async fn start_copy(site: &Site, rng: &mut Rng) -> Outcome {
    let ids = site.machines();
    site.start(&ids);
    let id = *rng.choice(&ids).ok_or("there are no voters")?;
    for (number, original) in (2..).zip([Original::Running, Original::Paused, Original::Absent]) {
        site.write(rng).await?;
        let copies = Site::new(&site.plan, images(site, &[id]), None, number);
        if rng.bool() {
            stop(site, id);
            site.start(&[id]);
        }
        site.write(rng).await?;
        settle(site).await?;
        // What a leader has acknowledged is known only to itself, so a later leader could not tell its copy from a move.
        let leads = site.leader().is_some_and(|leader| leader.id() == id);
        match original {
            Original::Absent if leads => continue,
            Original::Absent => site.power_off(id),
            Original::Running | Original::Paused => {}
        }
        copies.start(&[id]);
        if is_admitted(site, &copies, id, original)? {
            return Err(format!(
                "a copy of node {id} is admitted; the original is {original:?}"
            ));
        }
        sleep(Duration::from_secs(1)).await;
        // The peers of a paused leader can only refuse its copy for now.
        if copies.halted(id).is_none() && !(leads && original == Original::Paused) {
            return Err(format!(
                "a copy of node {id} keeps running; the original is {original:?}"
            ));
        }
        if original == Original::Absent {
            site.start(&[id]);
        }
    }
    site.write(rng).await?;
    settle(site).await?;

    site.power_off(id);
    site.write(rng).await?;
    let moved = Site::new(&site.plan, images(site, &[id]), None, 5);
    moved.start(&[id]);
    match is_admitted(site, &moved, id, Original::Absent)? && moved.halted(id).is_none() {
        true => Ok(()),
        false => Err(format!("node {id} cannot move")),
    }
}

/// Waits until the running nodes have the whole log, and the leader knows it. The site lacks the standbys.
async fn settle(site: &Site) -> Outcome {
    until(site, Duration::from_secs(60), "all catch up", |leader| {
        let mut nodes = site.nodes().into_iter();
        nodes.all(|node| node.status().applied == leader.last)
    })
    .await?;
    sleep(Duration::from_millis(400)).await;
    Ok(())
}

/// Lets the copy of node `id` call all other nodes, and returns whether any admits it.
fn is_admitted(site: &Site, copies: &Site, id: u64, original: Original) -> Outcome<bool> {
    let copy = copies.node(id).ok_or("the copy does not start")?;
    let peers = site.nodes().into_iter().filter(|node| node.id() != id);
    Ok(peers
        .filter(|peer| peer.admit(&copy, Some(original)))
        .count()
        > 0)
}
