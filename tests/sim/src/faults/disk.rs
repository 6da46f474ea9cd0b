//! Disk faults: slow and full disks, descriptor exhaustion, corruption and stalled checkpoints.

use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use fastrand::Rng;
use ferrolite_node::simulation::{database_place, log_place};
use ferrolite_wal::backend::{Backend, FaultKind, Operation};

use super::membership::hand_over;
use super::network::{cut_off, isolate};
use super::{OPERATION_TIMEOUT, pause, random_duration, record_fault, victim};
use crate::machine::DEFAULT_CAPACITY;
use crate::plan::Fault;
use crate::trace::Source;
use crate::world::{CORRUPT_NODE, DATABASE, PAGE_BYTES, World};

pub(super) async fn slow_disk(world: &World, rng: &mut Rng) {
    let Some(id) = victim(world, rng) else {
        return;
    };
    let ms = rng.i64(50..1_000);
    record_fault(
        world,
        Fault::SlowDisk,
        Source::Node(id),
        format!("its disk takes up to {ms} ms"),
    );
    world.with(id, |machine| machine.sync_ms.store(ms, Ordering::Relaxed));
    let leads = world.leader().is_some_and(|leader| leader.id() == id);
    if leads && world.plan.has(Fault::Partition) {
        cut_off(world, id).await;
    }
    pause(world, rng).await;
    let usual = i64::try_from(world.plan.sync_ms).unwrap_or(0);
    world.with(id, |machine| {
        machine.sync_ms.store(usual, Ordering::Relaxed)
    });
}

pub(super) async fn full_disk(world: &World, rng: &mut Rng) {
    let Some(id) = victim(world, rng) else {
        return;
    };
    let room = rng.u64(..256 << 10);
    record_fault(
        world,
        Fault::FullDisk,
        Source::Node(id),
        format!("its disk has {room} bytes left"),
    );
    world.with(id, |machine| {
        let capacity = machine.disk.used() + room;
        machine.disk.set_capacity(Some(capacity));
        machine.capacity.store(capacity, Ordering::Relaxed);
    });
    pause(world, rng).await;
    world.with(id, |machine| {
        machine.disk.set_capacity(None);
        machine.capacity.store(DEFAULT_CAPACITY, Ordering::Relaxed);
    });
    world.record(Source::Node(id), "its disk has room again");
}

/// Makes the first attempt to open some of a node's next files fail.
pub(super) fn run_out_of_descriptors(world: &World, rng: &mut Rng) {
    let Some(id) = victim(world, rng) else {
        return;
    };
    let files = rng.u64(1..=6);
    record_fault(
        world,
        Fault::Descriptors,
        Source::Node(id),
        format!("it has no file descriptor left, {files} times"),
    );
    world.with(id, |machine| {
        for _ in 0..files {
            let after = rng.u64(..4);
            machine
                .disk
                .inject(Operation::Open, after, FaultKind::NoDescriptor);
        }
    });
}

/// Returns the directory, name and length of the database file that may be corrupted.
fn corruptible_file(world: &World) -> Option<(ferrolite_wal::backend::FaultBackend, String, u64)> {
    if world.plan.nodes == 1 || !world.machines().contains(&CORRUPT_NODE) {
        return None;
    }
    let disk = world.with(CORRUPT_NODE, |machine| machine.disk.clone())?;
    let (directory, name) = database_place(&disk, DATABASE)?;
    let len = directory.open(&name, false).ok()?.len().ok()?;
    (len >= 2 * PAGE_BYTES).then_some((directory, name, len))
}

pub(super) fn corrupt_page(world: &World, rng: &mut Rng) {
    let Some((directory, name, len)) = corruptible_file(world) else {
        return;
    };
    let bit = rng.u64(..len * 8);
    if !world.redundancy().admit_corruption() {
        return;
    }
    let page = bit / 8 / PAGE_BYTES + 1;
    record_fault(
        world,
        Fault::Corruption,
        Source::Node(CORRUPT_NODE),
        format!("a bit of page {page} rots"),
    );
    directory.flip_bit(&name, bit);
}

/// Flips a bit in the log. The newest segment is excluded, because corruption there cannot be distinguished from a torn
/// write.
pub(super) fn corrupt_log(world: &World, rng: &mut Rng) {
    if world.plan.nodes == 1 || !world.machines().contains(&CORRUPT_NODE) {
        return;
    }
    let Some(directory) = world.with(CORRUPT_NODE, |machine| log_place(&machine.disk)) else {
        return;
    };
    let mut segments = directory.list().unwrap_or_default();
    segments.retain(|name| name.ends_with(".log"));
    segments.sort();
    segments.pop();
    let Some(name) = rng.choice(&segments) else {
        return;
    };
    let Ok(len) = directory.open(name, false).and_then(|file| file.len()) else {
        return;
    };
    let bit = rng.u64(..len.max(1) * 8);
    if !world.redundancy().admit_corruption() {
        return;
    }
    let what = format!("byte {} of {name} rots", bit / 8);
    record_fault(
        world,
        Fault::LogCorruption,
        Source::Node(CORRUPT_NODE),
        what,
    );
    directory.flip_bit(name, bit);
}

pub(super) fn misdirect(world: &World, rng: &mut Rng) {
    let Some((directory, name, len)) = corruptible_file(world) else {
        return;
    };
    let pages = len / PAGE_BYTES;
    let (from, to) = (rng.u64(..pages), rng.u64(..pages));
    if from == to || !world.redundancy().admit_corruption() {
        return;
    }
    let copied = (|| {
        let file = directory.open(&name, false)?;
        let mut page = [0; 4096];
        file.read_at(from * PAGE_BYTES, &mut page)?;
        file.write_at(to * PAGE_BYTES, &page)
    })();
    if copied.is_ok() {
        let what = format!("page {} is written over page {}", from + 1, to + 1);
        record_fault(world, Fault::Misdirected, Source::Node(CORRUPT_NODE), what);
    }
}

/// Delays the leader's next checkpoint and isolates the leader as it starts. The checkpoint then runs while the log
/// holds entries that no quorum has or ever will have. Afterwards, leadership may be transferred straight back to that
/// node.
pub(super) async fn stall(world: &World, rng: &mut Rng) {
    let Some(leader) = world.leader().map(|leader| leader.id()) else {
        return;
    };
    let Some(stall) = world.with(leader, |machine| Rc::clone(&machine.stall)) else {
        return;
    };
    let longer = Duration::from_millis(rng.u64(50..600));
    let (alone, leads_again) = (longer + random_duration(world, rng), rng.bool());
    let begun = tokio::time::timeout(OPERATION_TIMEOUT, stall.next(longer)).await;
    stall.cancel();
    if begun.is_err() || world.is_healed() {
        return;
    }
    let message = "its checkpoint takes long";
    record_fault(world, Fault::Stall, Source::Node(leader), message);
    isolate(world, leader, alone).await;
    if leads_again && let Some(now) = world.leader() {
        hand_over(world, &now, Some(leader)).await;
    }
}

/// Makes reads of a page, of the database file or of the whole disk fail for a while.
pub(super) async fn fail_reads(world: &Rc<World>, rng: &mut Rng) {
    let Some((directory, name, len)) = corruptible_file(world) else {
        return;
    };
    if !world.redundancy().admit_corruption() {
        return;
    }
    let at = rng.u64(..len);
    let bytes = rng
        .choice([Some(at..at + 1), Some(0..u64::MAX), None])
        .flatten();
    let what = match &bytes {
        Some(bytes) => format!("cannot read bytes {bytes:?} of {name}"),
        None => "cannot read its disk".to_owned(),
    };
    record_fault(world, Fault::ReadErrors, Source::Node(CORRUPT_NODE), what);
    directory.fail_reads(bytes.is_none());
    directory.set_unreadable(&name, bytes);
    world.has_read_errors.set(true);
    // Some last long enough for a leader to step aside.
    let left = world.plan.time.saturating_sub(world.now());
    tokio::time::sleep(left.min(random_duration(world, rng) * 3)).await;
    directory.fail_reads(false);
    directory.set_unreadable(&name, None);
    world.record(Source::Node(CORRUPT_NODE), "can read again");
    // The node may still be stopping because of the last error.
    world
        .suspension(CORRUPT_NODE)
        .gate(tokio::time::sleep(Duration::from_millis(50)))
        .await;
    tokio::time::sleep(Duration::from_millis(50)).await;
    world.has_read_errors.set(false);
    if world.node(CORRUPT_NODE).is_none() {
        world.start_again(CORRUPT_NODE);
    }
}
