//! Faults of the backup bucket, and power loss during an upload.

use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;
use ferrolite_backup::Faults;

use super::process::restart_later;
use super::{OPERATION_TIMEOUT, random_duration, record_fault};
use crate::bucket::Outage;
use crate::plan::Fault;
use crate::trace::Source;
use crate::world::World;

/// Makes the bucket fail temporarily, or cuts the power during an upload.
pub(super) async fn fail_bucket(world: &Rc<World>, rng: &mut Rng) {
    let usual = Faults::default();
    let (message, faults) = match rng.u8(..8) {
        0 => ("is gone", gone()),
        1 => {
            let is_refusing = true;
            (
                "refuses everything",
                Faults {
                    is_refusing,
                    ..usual
                },
            )
        }
        2 => {
            let used = world.bucket.objects.objects();
            let used: usize = used.values().map(|object| object.len()).sum();
            let room = Some(used as u64 + rng.u64(..64 << 10));
            ("is nearly full", Faults { room, ..usual })
        }
        3 => {
            let unanswered = rng.u32(1..=3);
            (
                "does not say what it did",
                Faults {
                    unanswered,
                    ..usual
                },
            )
        }
        4 => {
            let delay = Duration::from_millis(rng.u64(10..3000));
            ("is slow", Faults { delay, ..usual })
        }
        _ => return cut_between_uploads(world, rng).await,
    };
    let message = format!("the bucket {message}");
    record_fault(world, Fault::Bucket, Source::World, message);
    apply_bucket_faults(world, rng, faults).await;
}

fn gone() -> Faults {
    Faults {
        is_gone: true,
        ..Faults::default()
    }
}

async fn apply_bucket_faults(world: &World, rng: &mut Rng, faults: Faults) {
    world.bucket.objects.fail(faults);
    tokio::time::sleep(random_duration(world, rng) * 2).await;
    world.bucket.objects.fail(Faults::default());
}

/// Cuts the power of the bucket or of the uploading node, just before or after one of the next uploads.
async fn cut_between_uploads(world: &Rc<World>, rng: &mut Rng) {
    let outage = Outage {
        uploads: rng.u32(..6),
        is_kept: rng.bool(),
    };
    let begins = tokio::time::timeout(OPERATION_TIMEOUT, world.bucket.next(outage)).await;
    world.bucket.cancel();
    let Ok(Some(id)) = begins else {
        return;
    };
    if world.is_healed() {
        return;
    }
    if rng.bool() {
        let message = "loses its power while it backs up";
        record_fault(world, Fault::Bucket, Source::Node(id), message);
        world.power_off(id);
        restart_later(world, rng, id).await;
    } else {
        let message = "the bucket loses its power between two pieces";
        record_fault(world, Fault::Bucket, Source::World, message);
        apply_bucket_faults(world, rng, gone()).await;
    }
}
