//! Backup disasters: a cloned cluster, a dropped database, and temporarily wrong wall clocks.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use ferrolite_backup::{Target, Time};
use ferrolite_node::simulation::{BEGINNING, SimBackup};
use ferrolite_workloads::{Connection as _, World as _};
use tokio::time::sleep;

use super::{Outcome, Site, images};
use crate::clients::ClientWorld;
use crate::deletions::DELETE;
use crate::faults::stop;
use crate::roles::until;
use crate::world::{DATABASE, SCRATCH};

/// Much longer than the backup delay, and much shorter than a clock step.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The log index and the content of a database on the leader.
async fn state(site: &Site, database: &str) -> Outcome<(u64, Vec<u8>)> {
    let copy = || site.leader()?.copy(database).ok()?;
    until(site, TIMEOUT, "a copy", |_| copy().is_some()).await?;
    copy().ok_or_else(|| "the leader gives no copy".to_owned())
}

async fn backed_up(site: &Site) -> Outcome<SimBackup> {
    let is_done = |_: &_| site.leader().is_some_and(|leader| leader.is_backed_up());
    until(site, TIMEOUT, "the backup catches up", is_done).await?;
    let backup = SimBackup::open(site.bucket_handle(0)).await;
    backup.map_err(|error| error.to_string())
}

async fn begin(site: &Site, rng: &mut Rng) -> Outcome {
    site.start(&site.machines());
    site.write(rng).await?;
    backed_up(site).await.map(drop)
}

async fn expect(site: &Site, database: &str, target: Target, file: Vec<u8>) -> Outcome {
    let restored = backed_up(site).await?.restore(database, target).await;
    match restored.map_err(|error| error.to_string())?.file == Some(file) {
        true => Ok(()),
        false => Err(format!("the backup has another {database} at {target:?}")),
    }
}

/// Writes some rows and records the checksum of each state. Returns the last checksum.
async fn work(site: &Site, rng: &mut Rng, states: &mut BTreeSet<u32>) -> Outcome<u32> {
    let mut last = 0;
    for _ in 0..rng.u32(1..6) {
        site.write(rng).await?;
        last = crc32fast::hash(&state(site, DATABASE).await?.1);
        states.insert(last);
        sleep(Duration::from_millis(rng.u64(..700))).await;
    }
    Ok(last)
}

/// Images of all machines run next to the originals, or later instead of them. Both clusters back up to one bucket.
/// Every restore must yield a state that one of them had, and the last state of each must be restorable.
pub(super) async fn clone(site: &Site, rng: &mut Rng) -> Outcome {
    let ids = site.machines();
    begin(site, rng).await?;
    let (first, file) = state(site, DATABASE).await?;
    let mut states = BTreeSet::from([crc32fast::hash(&file)]);
    work(site, rng, &mut states).await?;
    let bucket = Some(Arc::clone(&site.bucket));
    let copy = Site::new(&site.plan, images(site, &ids), bucket, 2);
    let mut lasts = vec![work(site, rng, &mut states).await?];
    if rng.bool() {
        backed_up(site).await?;
        for &id in &ids {
            stop(site, id);
        }
        copy.start(&ids);
        lasts.push(work(&copy, rng, &mut states).await?);
    } else {
        copy.start(&ids);
        work(&copy, rng, &mut states).await?;
        lasts = vec![
            work(site, rng, &mut states).await?,
            work(&copy, rng, &mut states).await?,
        ];
        backed_up(site).await?;
    }
    let backup = backed_up(&copy).await?;
    copy.failure().map_or(Ok(()), Err)?;

    let mut restored = BTreeSet::new();
    for history in backup.archives() {
        let spans = history.spans();
        let indexes = spans
            .iter()
            .flat_map(|span| span.from.index..=span.to.index);
        let mut targets: Vec<Target> = indexes
            .filter(|it| *it >= first)
            .map(Target::Index)
            .collect();
        rng.shuffle(&mut targets);
        targets.truncate(4);
        for target in targets.into_iter().chain([Target::Last]) {
            // A restore may be refused.
            if let Ok(found) = backup.restore_history(history, DATABASE, target).await {
                let is_last = matches!(target, Target::Last);
                let sum = found.file.as_deref().map(crc32fast::hash);
                if is_last {
                    restored.extend(sum);
                }
                if !sum.is_some_and(|sum| states.contains(&sum)) {
                    return Err(format!("the database at {target:?} has never existed"));
                }
            }
        }
    }
    match lasts.iter().all(|last| restored.contains(last)) {
        true => Ok(()),
        false => Err("the last state of one copy is in no history".to_owned()),
    }
}

/// A database is dropped before its last write is in the backup. The state between the write and the drop must be
/// restorable.
pub(super) async fn drop_database(site: &Site, rng: &mut Rng) -> Outcome {
    begin(site, rng).await?;
    let text = |failure: ferrolite_workloads::Failure| failure.to_string();
    let client_world = ClientWorld::of(site, 1, SCRATCH);
    let mut connection = client_world.connect(1).await.map_err(text)?;
    let bytes = rng.u32(..50_000);
    let write = format!("CREATE TABLE last_words AS SELECT randomblob({bytes})");
    connection.execute(&write, &[]).await.map_err(text)?;
    let (index, file) = state(site, SCRATCH).await?;
    sleep(Duration::from_millis(rng.u64(..500))).await;
    connection.execute(DELETE, &[]).await.map_err(text)?;
    site.write(rng).await?;
    expect(site, SCRATCH, Target::Index(index), file).await?;
    let (_, file) = state(site, DATABASE).await?;
    expect(site, DATABASE, Target::Last, file).await
}

/// All wall clocks are off by hours and are then corrected. No upload may wait for them, and later point-in-time
/// restores must be exact.
pub(super) async fn step_clocks(site: &Site, rng: &mut Rng) -> Outcome {
    begin(site, rng).await?;
    let hours = rng.i64(1..50) * if rng.bool() { 1 } else { -1 };
    for offset_ms in [hours * 3_600_000, 0] {
        for id in site.machines() {
            site.with(id, |machine| machine.clock.set_wall_offset(offset_ms));
        }
        site.write(rng).await?;
        backed_up(site).await?;
    }
    site.write(rng).await?;
    let (_, file) = state(site, DATABASE).await?;
    sleep(Duration::from_secs(1)).await;
    let now = u64::try_from((BEGINNING + site.now()).as_micros()).unwrap_or(u64::MAX);
    sleep(Duration::from_secs(1)).await;
    site.write(rng).await?;
    expect(site, DATABASE, Target::At(Time::from_micros(now)), file).await
}
