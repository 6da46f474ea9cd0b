//! Erasing a log prefix: no file contains the dropped entries afterwards.

use std::sync::Arc;

use crate::support::{options, record};

use ferrolite_wal::backend::{Backend, FaultBackend};
use ferrolite_wal::{Log, Record};

/// Returns the names of the files that contain the start of the record's payload.
fn holders(disk: &FaultBackend, record: &Record) -> Vec<String> {
    let wanted = &record.payload[..16];
    let mut names = disk.list().unwrap();
    names.retain(|name| {
        let file = disk.open(name, false).unwrap();
        let mut bytes = vec![0; file.len().unwrap() as usize];
        file.read_at(0, &mut bytes).unwrap();
        bytes.windows(16).any(|window| window == wanted)
    });
    names
}

fn batch(from: u64, to: u64, term: u64, len: usize) -> Vec<Record> {
    (from..to).map(|index| record(index, term, len)).collect()
}

/// Erasing removes dropped and superseded entries, including those in spare files, and the retained entries survive a
/// restart. A reset after a snapshot does the same.
#[test]
fn nothing_remains() {
    let disk = FaultBackend::new();
    let (log, _) = Log::open(Arc::new(disk.clone()), options()).unwrap();
    // Fill several segments. The first become spares, and one of those is reused as a partly filled segment.
    let old = batch(1, 8, 1, 30_000);
    log.append(&old).unwrap();
    log.drop_prefix(6).unwrap();
    let superseded = batch(8, 10, 1, 500);
    log.append(&superseded).unwrap();
    let newer = batch(8, 12, 2, 500);
    log.append(&newer).unwrap();
    assert!(!holders(&disk, &old[1]).is_empty() && !holders(&disk, &superseded[0]).is_empty());

    assert!(log.has_unerased_entries());
    assert!(log.erase_prefix(10).unwrap());
    assert!(!log.has_unerased_entries());
    for gone in old.iter().chain(&superseded).chain(&newer[..2]) {
        assert_eq!(holders(&disk, gone), [""; 0], "entry {}", gone.index);
    }
    let last = batch(12, 13, 2, 100);
    log.append(&last).unwrap();
    log.sync().unwrap();
    drop(log);
    let (log, recovery) = Log::open(Arc::new(disk.clone()), options()).unwrap();
    assert_eq!((recovery.first_index, recovery.damaged.len()), (10, 0));
    let kept: Vec<_> = newer[2..].iter().chain(&last).cloned().collect();
    assert_eq!(log.read(10, 13, usize::MAX).unwrap(), kept);
    assert_eq!(log.base(), (9, 2));

    log.reset(20, 3).unwrap();
    for gone in &kept {
        assert_eq!(holders(&disk, gone), [""; 0], "entry {}", gone.index);
    }
}

/// The retained entries may exceed the segment size. They stay in order, and appends continue.
#[test]
fn more_than_a_segment_is_kept() {
    let disk = FaultBackend::new();
    let (log, _) = Log::open(Arc::new(disk.clone()), options()).unwrap();
    let all = batch(1, 70, 1, 40_000);
    log.append(&all).unwrap();
    assert!(log.erase_prefix(3).unwrap());
    assert_eq!(log.read(3, 70, usize::MAX).unwrap(), &all[2..]);
    log.append(&batch(70, 72, 1, 40_000)).unwrap();
    log.sync().unwrap();
    drop(log);
    let (log, _) = Log::open(Arc::new(disk), options()).unwrap();
    assert_eq!((log.first_index(), log.last_index()), (3, 71));
}

/// A corrupt entry cannot be copied, so nothing is erased unless that entry is among those dropped.
#[test]
fn not_with_damage() {
    let disk = FaultBackend::new();
    let (log, _) = Log::open(Arc::new(disk.clone()), options()).unwrap();
    let all = batch(1, 6, 1, 3_000);
    log.append(&all).unwrap();
    log.sync().unwrap();
    let segment = holders(&disk, &all[3]).remove(0);
    let file = disk.open(&segment, false).unwrap();
    let at = 4096 + 3 * (48 + 3_000) + 48;
    file.write_at(at, b"rotten").unwrap();
    assert!(!log.erase_prefix(3).unwrap());
    assert_eq!(log.first_index(), 1);
    assert!(log.erase_prefix(5).unwrap());
    assert_eq!(log.read(5, 6, usize::MAX).unwrap(), &all[4..]);
}
