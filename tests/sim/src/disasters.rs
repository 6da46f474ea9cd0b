//! Disasters: operational accidents that a cluster cannot mask and must not hide.
//!
//! They violate the assumptions of the workload checkers, so they run after the final checks. Each one happens to a new
//! cluster on copies of the simulation's disks, and has its own checks.

mod backups;
mod copies;
mod disks;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Deref;
use std::rc::Rc;
use std::sync::Arc;

use fastrand::Rng;
use ferrolite_wal::backend::FaultBackend;
use ferrolite_workloads::Connection as _;
use tokio::sync::mpsc::unbounded_channel;
use tokio::task::JoinHandle;

use crate::bucket::SharedBucket;
use crate::checks;
use crate::network::deliver_frames;
use crate::plan::{Fault, Plan};
use crate::trace::Source;
use crate::world::World;

/// The result of a check, with the reason for a failure.
type Outcome<T = ()> = Result<T, String>;
type Disks = BTreeMap<u64, FaultBackend>;

/// Runs the plan's disasters. `voters` are the voters of the stopped cluster.
pub(crate) async fn run_disasters(world: &World, voters: &[u64]) {
    for &fault in &world.plan.faults {
        let has_backup = match fault {
            // The other voters must form a quorum.
            Fault::OldDisks | Fault::LostVolume | Fault::MemberCopy if voters.len() >= 3 => false,
            Fault::Clone | Fault::DropDuringBackup | Fault::WallClock => true,
            _ => continue,
        };
        if world.failure().is_some() {
            return;
        }
        world.count(fault);
        world.record(Source::World, format!("on copies of the disks: {fault}"));
        let bucket = has_backup.then(Arc::default);
        let site = Site::new(&world.plan, images(world, voters), bucket, 1);
        let rng = &mut world.plan.rng_for("disaster", fault as u64);
        let outcome = match fault {
            Fault::OldDisks => disks::restore_old_images(&site, rng).await,
            Fault::LostVolume => disks::lose(&site, rng).await,
            Fault::MemberCopy => copies::start_copy(&site, rng).await,
            Fault::Clone => backups::clone(&site, rng).await,
            Fault::DropDuringBackup => backups::drop_database(&site, rng).await,
            _ => backups::step_clocks(&site, rng).await,
        };
        for line in site.trace.lines() {
            world.record(Source::World, format!("  {line}"));
        }
        if let Some(why) = site.failure().or(outcome.err()) {
            world.fail(format!("{fault}: {why}"));
        }
    }
}

/// Takes crash-consistent images of these machines' disks, as a hypervisor would.
fn images(world: &World, ids: &[u64]) -> Disks {
    let image = |id: &u64| {
        let disk = world.with(*id, |machine| machine.disk.fork())?;
        disk.crash(|_| true);
        Some((*id, disk))
    };
    ids.iter().filter_map(image).collect()
}

/// A cluster with no faults or clients of its own. Its nodes may stop with an error.
struct Site {
    world: Rc<World>,
    delivery: JoinHandle<()>,
}

impl Deref for Site {
    type Target = Rc<World>;

    fn deref(&self) -> &Rc<World> {
        &self.world
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        self.machines()
            .into_iter()
            .for_each(|id| self.power_off(id));
        self.delivery.abort();
    }
}

impl Site {
    /// Creates powered-off machines with these disks. `number` selects the site's random numbers.
    fn new(plan: &Plan, disks: Disks, bucket: Option<Arc<SharedBucket>>, number: u64) -> Self {
        let plan = Plan {
            seed: plan.rng_for("site", number).u64(..),
            faults: BTreeSet::from_iter(bucket.is_some().then_some(Fault::Bucket)),
            keep: None,
            log_bytes: 8 << 20,
            omitted: BTreeSet::new(),
            ..plan.clone()
        };
        let (queue, frames) = unbounded_channel();
        let world = World::after_disaster(plan, queue, bucket.unwrap_or_default());
        for (id, disk) in disks {
            world.add_used_machine(id, disk, number * 1000);
        }
        let world = Rc::new(world);
        let delivery = tokio::task::spawn_local(deliver_frames(Rc::clone(&world), frames));
        Self { world, delivery }
    }

    fn start(&self, ids: &[u64]) {
        for &id in ids {
            self.start_node(id, false);
        }
    }

    /// Commits a row that no other history contains.
    async fn write(&self, rng: &mut Rng) -> Outcome {
        // The write may be retried, so it is idempotent.
        let key = rng.i64(2..);
        let sql = format!("INSERT OR REPLACE INTO alive(rowid, at) VALUES ({key}, 0)");
        let write = checks::retry(self, "a write", async |_, connection| {
            connection.execute(&sql, &[]).await
        });
        let written = write.await;
        written.map(drop).ok_or_else(|| "no write".to_owned())
    }

    /// Returns the reason why a node has halted, if it has.
    fn halted(&self, id: u64) -> Option<String> {
        self.node(id)?.status().halted
    }
}
