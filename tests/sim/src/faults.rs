//! Fault injection.
//!
//! Each kind of fault in the plan has its own task, which injects it at random intervals until the cluster is healed.
//! No fault exceeds what a cluster must tolerate: corruption and misdirected writes affect the database files and the
//! log of only one machine, whose pages and entries [another member has](redundancy), and a crash loses only
//! unsynced data.

mod bucket;
mod clock;
mod disk;
mod files;
mod membership;
mod network;
mod process;
pub(crate) mod redundancy;

use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;

use self::bucket::fail_bucket;
use self::clock::{jump, set_wall_clock};
use self::disk::{
    corrupt_log, corrupt_page, fail_reads, full_disk, misdirect, run_out_of_descriptors, slow_disk,
    stall,
};
use self::files::file_accident;
use self::membership::{members, transfer};
use self::network::{partition, silence};
pub(crate) use self::process::stop;
use self::process::{blackout, crash, fail_engine, restart, suspend, torn_crash};
use crate::deletions;
use crate::plan::Fault;
use crate::trace::Source;
use crate::world::World;

/// The timeout for a membership change, a leadership transfer, or the event that triggers a fault.
const OPERATION_TIMEOUT: Duration = Duration::from_secs(5);

/// Injects `fault` at random intervals.
pub(crate) async fn inject(world: Rc<World>, fault: Fault) {
    if fault == Fault::Deletion {
        tokio::join!(deletions::owner(Rc::clone(&world)), deletions::guest(world));
        return;
    }
    let mut rng = world.plan.rng_for("fault", fault as u64);
    loop {
        pause(&world, &mut rng).await;
        if !world.is_running() {
            return;
        }
        match fault {
            // The network, the disks, the clocks and the clients implement these.
            Fault::Loss
            | Fault::Duplication
            | Fault::Delay
            | Fault::Drift
            | Fault::Clients
            | Fault::Deletion
            | Fault::FollowerReads
            | Fault::Bandwidth
            | Fault::Concurrent
            | Fault::TornSectors
            | Fault::Roles => return,
            // These run after the final checks.
            Fault::OldDisks
            | Fault::LostVolume
            | Fault::Clone
            | Fault::MemberCopy
            | Fault::DropDuringBackup => return,
            Fault::Silence => silence(&world, &mut rng),
            Fault::WallClock => set_wall_clock(&world, &mut rng),
            Fault::Partition => partition(&world, &mut rng).await,
            Fault::Crash => crash(&world, &mut rng).await,
            Fault::TornCrash => torn_crash(&world, &mut rng).await,
            Fault::Blackout => blackout(&world, &mut rng).await,
            Fault::SlowDisk => slow_disk(&world, &mut rng).await,
            Fault::FullDisk => full_disk(&world, &mut rng).await,
            Fault::Corruption => corrupt_page(&world, &mut rng),
            Fault::Misdirected => misdirect(&world, &mut rng),
            Fault::Jump => jump(&world, &mut rng).await,
            Fault::Transfer => transfer(&world, &mut rng).await,
            Fault::Members => members(&world, &mut rng).await,
            Fault::Restart => restart(&world, &mut rng).await,
            Fault::Suspension | Fault::StoppedClock => suspend(&world, &mut rng, fault).await,
            Fault::LogCorruption => corrupt_log(&world, &mut rng),
            Fault::Stall => stall(&world, &mut rng).await,
            Fault::Bucket => fail_bucket(&world, &mut rng).await,
            Fault::Files => file_accident(&world, &mut rng).await,
            Fault::ReadErrors => fail_reads(&world, &mut rng).await,
            Fault::Engine => fail_engine(&world),
            Fault::Descriptors => run_out_of_descriptors(&world, &mut rng),
        }
    }
}

/// Returns a random duration whose mean is the plan's pause.
fn random_duration(world: &World, rng: &mut Rng) -> Duration {
    let most = u64::try_from(world.plan.pause.as_millis()).unwrap_or(0) * 2;
    Duration::from_millis(rng.u64(0..=most))
}

async fn pause(world: &World, rng: &mut Rng) {
    tokio::time::sleep(random_duration(world, rng)).await;
}

/// Returns a generator for events that accompany a fault. Each occurrence of the fault gets a different sequence.
fn secondary_rng(world: &World, part: &str, fault: Fault) -> Rng {
    let happened = world.counts.borrow().faults.get(&fault).copied();
    world.plan.rng_for(part, happened.unwrap_or(0))
}

fn record_fault(world: &World, fault: Fault, source: Source, what: impl Into<String>) {
    world.count(fault);
    world.record(source, what);
}

fn victim(world: &World, rng: &mut Rng) -> Option<u64> {
    let nodes = world.nodes();
    rng.choice(nodes).map(|node| node.id())
}
