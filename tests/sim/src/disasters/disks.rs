//! Disk disasters: disks restored from older images, and a lost volume.

use std::time::Duration;

use fastrand::Rng;
use ferrolite_node::simulation::database_file;
use ferrolite_wal::backend::FaultBackend;
use tokio::time::sleep;

use super::{Outcome, Site, images};
use crate::faults::stop;
use crate::roles::until;
use crate::world::DATABASE;

/// The time within which running nodes contact each other.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(10);

fn file(site: &Site, id: u64) -> Option<Vec<u8>> {
    site.with(id, |machine| database_file(&machine.disk, DATABASE))?
}

/// Writes between one and `most` rows, with occasional leadership transfers.
async fn work(site: &Site, rng: &mut Rng, most: u32) -> Outcome {
    for _ in 0..rng.u32(1..=most) {
        site.write(rng).await?;
        if let Some(leader) = site.leader().filter(|_| rng.u8(..6) == 0) {
            drop(tokio::time::timeout(CONTACT_TIMEOUT, leader.transfer(None)).await);
        }
    }
    Ok(())
}

/// A quorum is restored from older images and continues from there. Then a node returns that has the lost entries. It
/// must not follow the quorum with diverged data, and if it halts, its database must be unchanged.
pub(super) async fn restore_old_images(site: &Site, rng: &mut Rng) -> Outcome {
    let mut ids = site.machines();
    site.start(&ids);
    work(site, rng, 3).await?;
    rng.shuffle(&mut ids);
    let (quorum, others) = ids.split_at(ids.len() / 2 + 1);
    let witness = *others.first().ok_or("there are too few voters")?;
    let old = images(site, quorum);
    work(site, rng, 8).await?;
    let applied = || site.node(witness).map(|node| node.status().applied);
    until(site, CONTACT_TIMEOUT, "the witness has all", |leader| {
        applied() == Some(leader.last)
    })
    .await?;
    let has_stopped = rng.bool() && stop(site, witness);
    ids.iter().for_each(|id| site.power_off(*id));
    let kept = file(site, witness);
    for (id, disk) in old {
        site.with(id, |machine| machine.disk = disk);
    }
    site.start(quorum);
    work(site, rng, 16).await?;
    site.start(&[witness]);
    sleep(CONTACT_TIMEOUT).await;

    if site.halted(witness).is_some() {
        site.power_off(witness);
        let is_kept = !has_stopped || file(site, witness) == kept;
        return is_kept
            .then_some(())
            .ok_or_else(|| format!("node {witness} has stopped, but its database has changed"));
    }
    // The witness may have won an election instead.
    let Some(leader) = site.leader().map(|leader| leader.id()) else {
        let is_reported = quorum.iter().any(|id| site.halted(*id).is_some());
        return is_reported
            .then_some(())
            .ok_or_else(|| "no node leads, and none reports why".to_owned());
    };
    let mut running: Vec<u64> = site.nodes().iter().map(|node| node.id()).collect();
    running.retain(|id| site.halted(*id).is_none());
    for &id in &running {
        if !stop(site, id) {
            return Err(format!("node {id} does not stop in order"));
        }
    }
    let differs = |id: &&u64| file(site, **id) != file(site, leader);
    match running.iter().find(differs) {
        Some(id) => Err(format!(
            "node {id} runs with other data than leader {leader}"
        )),
        None => Ok(()),
    }
}

/// A node starts with an empty disk and the bootstrap flag. It must stop serving, and the other nodes must continue.
pub(super) async fn lose(site: &Site, rng: &mut Rng) -> Outcome {
    let mut others = site.machines();
    let lost = others.remove(rng.usize(..others.len()));
    site.with(lost, |machine| machine.disk = FaultBackend::new());
    let is_first = rng.bool();
    for starts_lost in [is_first, !is_first] {
        match starts_lost {
            true => drop(site.start_node(lost, true)),
            false => site.start(&others),
        }
        sleep(Duration::from_millis(rng.u64(..3000))).await;
    }
    sleep(CONTACT_TIMEOUT).await;
    if site.halted(lost).is_none() {
        return Err(format!("node {lost} runs with a second cluster"));
    }
    if let Some(reason) = others.iter().find_map(|id| site.halted(*id)) {
        return Err(format!("a node of the real cluster has stopped: {reason}"));
    }
    site.write(rng).await
}
