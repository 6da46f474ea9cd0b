//! The client's lease protocol on a cluster with faults.
//!
//! Several [processes](process) compete for one lease with the production state machine, and make fenced writes while
//! they hold it. The [checker] knows the true time and every process's view.

mod checker;
mod process;
#[allow(dead_code, reason = "the client's own driver uses the rest")]
#[path = "../../../../lib/client/src/coordination/lease/protocol/mod.rs"]
mod protocol;

use std::rc::Rc;
use std::time::Duration;

use ferrolite_workloads::Connection;
use tokio::sync::mpsc::unbounded_channel;
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};

use self::checker::Checker;
pub use self::checker::LeaseCounts;
use self::process::Process;
use crate::network::deliver_frames;
use crate::plan::{Fault, Plan};
use crate::run::{bootstrap, in_virtual_time};
use crate::world::World;
use crate::{checks, faults};

/// Faults that every simulation has.
const ALWAYS: [Fault; 4] = [Fault::Partition, Fault::Crash, Fault::Drift, Fault::Clients];
/// Faults that a simulation has if its seed selects them.
const SOMETIMES: [Fault; 11] = [
    Fault::Loss,
    Fault::Duplication,
    Fault::Delay,
    Fault::TornCrash,
    Fault::Blackout,
    Fault::SlowDisk,
    Fault::Jump,
    Fault::Transfer,
    Fault::Restart,
    Fault::Suspension,
    Fault::Silence,
];
const DURATION: Duration = Duration::from_secs(40);
/// The time limit for acquiring the lease on a healed cluster.
const PROGRESS: Duration = Duration::from_secs(60);

/// A deviation from the protocol or from its assumptions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseVariant {
    /// No deviation.
    Correct,
    /// A process's clock stops while it is paused. Holders then overlap, which is only counted; fencing must still work.
    StoppedClocks,
    /// Defect: a claim succeeds even if the holder has renewed the lease in the meantime.
    UnconditionalClaim,
    /// Defect: a holder counts its TTL from the response instead of the request.
    CountsFromResponse,
    /// Defect: a contender waits only for half of the holder's TTL.
    EarlyTakeover,
    /// Defect: a claim does not increment the stored token.
    ReusedToken,
    /// Defect: a holder relies on its clock, and does not fence its writes.
    NoFence,
}

/// Runs the lease simulation of a seed.
///
/// # Errors
/// Returns the first violation.
pub fn simulate_leases(seed: u64, variant: LeaseVariant) -> Result<LeaseCounts, String> {
    let mut plan = Plan::draw(seed, None);
    plan.faults.retain(|fault| SOMETIMES.contains(fault));
    plan.faults.extend(ALWAYS);
    plan.nodes = plan.nodes.max(3);
    plan.time = DURATION;
    // A cluster that is hardly ever available would grant too few leases.
    plan.pause += Duration::from_secs(2);
    in_virtual_time(simulate(plan, variant))
}

async fn simulate(plan: Plan, variant: LeaseVariant) -> Result<LeaseCounts, String> {
    let (queue, frames) = unbounded_channel();
    let world = Rc::new(World::new(plan, queue, false));
    spawn_local(deliver_frames(Rc::clone(&world), frames));
    bootstrap(&world).await;
    checks::retry(&world, "setting up", async |_, connection| {
        connection.execute(checker::CREATE_WRITES, &[]).await
    })
    .await;

    let checker = Rc::new(Checker::new(&world, variant));
    let mut injectors = Vec::new();
    for fault in &world.plan.faults {
        injectors.push(spawn_local(faults::inject(Rc::clone(&world), *fault)));
    }
    let mut processes = Vec::new();
    for number in 1..=world.plan.clients {
        let process = Process::new(&world, &checker, number, variant);
        processes.push(spawn_local(process.compete()));
    }
    while world.is_running() {
        sleep(Duration::from_millis(100)).await;
    }
    // The processes crash, so the last contender usually has to take the lease over.
    processes.iter().for_each(|process| process.abort());
    world.heal();
    if world.failure().is_none() {
        for injector in injectors {
            if let Err(panic) = injector.await {
                world.fail(panic.to_string());
            }
        }
        let last = Process::new(&world, &checker, 0, variant);
        if timeout(PROGRESS, last.acquire_once()).await.is_err() {
            world.fail("the lease cannot be acquired on a healed cluster");
        }
        checker.check_writes().await;
    }
    for process in processes {
        if process.await.is_err_and(|error| error.is_panic()) {
            world.fail("a process has panicked");
        }
    }
    let counts = checker.finish();
    match world.failure() {
        Some(failure) => Err(format!("{}: {failure}", world.plan)),
        None => Ok(counts),
    }
}
