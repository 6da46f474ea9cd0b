//! Faults of the backup bucket, and power loss during an upload.

use std::rc::Rc;
use std::time::Duration;

use fastrand::Rng;
use ferrolite_backup::Faults;

use super::process::come_back;
use super::{PATIENCE, a_while, happens};
use crate::bucket::Outage;
use crate::plan::Fault;
use crate::trace::Whose;
use crate::world::World;

/// The place of the backup is not what it should be for a while, or somebody loses power while the backup is made.
pub(super) async fn spoil_bucket(world: &Rc<World>, rng: &mut Rng) {
    let usual = Faults::default();
    let (told, faults) = match rng.u8(..8) {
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
        _ => return cut_between_pieces(world, rng).await,
    };
    let told = format!("the bucket {told}");
    happens(world, Fault::Bucket, Whose::World, told);
    spoil(world, rng, faults).await;
}

fn gone() -> Faults {
    Faults {
        is_gone: true,
        ..Faults::default()
    }
}

async fn spoil(world: &World, rng: &mut Rng, faults: Faults) {
    world.bucket.objects.fail(faults);
    tokio::time::sleep(a_while(world, rng) * 2).await;
    world.bucket.objects.fail(Faults::default());
}

/// The power of the bucket goes, or of the node that puts pieces away, before or after one of the next.
async fn cut_between_pieces(world: &Rc<World>, rng: &mut Rng) {
    let outage = Outage {
        pieces: rng.u32(..6),
        is_kept: rng.bool(),
    };
    let begins = tokio::time::timeout(PATIENCE, world.bucket.next(outage)).await;
    world.bucket.give_up();
    let Ok(Some(id)) = begins else {
        return;
    };
    if world.is_healed() {
        return;
    }
    if rng.bool() {
        let told = "loses its power while it backs up";
        happens(world, Fault::Bucket, Whose::Node(id), told);
        world.cut(id);
        come_back(world, rng, id).await;
    } else {
        let told = "the bucket loses its power between two pieces";
        happens(world, Fault::Bucket, Whose::World, told);
        spoil(world, rng, gone()).await;
    }
}
