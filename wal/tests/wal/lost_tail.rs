//! Appending after a lost tail: the recovered state stays the same across later restarts.

use std::sync::Arc;

use ferrolite_wal::backend::{Backend, FaultBackend};
use ferrolite_wal::{Log, Recovery};

use crate::support::{Content, Event, Rng, options, record};

fn open(disk: &FaultBackend) -> (Log, Recovery) {
    Log::open(Arc::new(disk.clone()), options()).unwrap()
}

fn append(log: &Log, model: &mut Content, first: u64, last: u64, term: u64, len: usize) {
    let records: Vec<_> = (first..=last)
        .map(|index| record(index, term, len))
        .collect();
    log.append(&records).unwrap();
    log.sync().unwrap();
    for record in records {
        model.apply(&Event::Push(record));
    }
}

/// Returns a log with four segments: entries 1 to 6, 7 to 12, 13 to 18, and 19 to 20.
fn four_segments() -> (FaultBackend, Content) {
    let disk = FaultBackend::new();
    let (log, _) = open(&disk);
    let mut model = Content::default();
    for (first, last) in [(1, 6), (7, 12), (13, 18), (19, 20)] {
        append(&log, &mut model, first, last, 1, 10_000);
    }
    assert_eq!(segments(&disk).len(), 4);
    (disk, model)
}

fn segments(disk: &FaultBackend) -> Vec<String> {
    let mut names = disk.list().unwrap();
    names.retain(|name| name.ends_with(".log"));
    names.sort();
    names
}

fn overwrite(disk: &FaultBackend, name: &str, len: usize) {
    let file = disk.open(name, false).unwrap();
    file.write_at(0, &vec![0; len]).unwrap();
    file.sync().unwrap();
}

fn names_and_last(recovery: &Recovery) -> (u64, usize) {
    (recovery.last_index, recovery.damaged.len())
}

/// After one, two or three final segments are lost, the earlier entries remain intact when new ones are appended.
#[test]
fn appending_after_a_lost_tail_keeps_intact_entries() {
    for (lost, last) in [(1, 18), (2, 12), (3, 6)] {
        let (disk, mut model) = four_segments();
        for name in segments(&disk).iter().rev().take(lost) {
            overwrite(&disk, name, 64 << 10);
        }
        let (log, recovery) = open(&disk);
        assert_eq!(names_and_last(&recovery), (last, 1));
        model.records.split_off(&(last + 1));
        model.matches(&log).unwrap();
        append(&log, &mut model, last + 1, last + 3, 2, 100);
        drop(log);
        for _ in 0..2 {
            let (log, recovery) = open(&disk);
            assert_eq!(recovery.damaged, [], "{lost} lost");
            model.matches(&log).unwrap();
        }
        // Repeat: lose the segment that was written after the first loss.
        let newest = segments(&disk).pop().unwrap();
        overwrite(&disk, &newest, 64 << 10);
        let (log, recovery) = open(&disk);
        assert_eq!(names_and_last(&recovery), (last, 1));
        append(&log, &mut model, last, last + 4, 3, 100);
        drop(log);
        let (log, recovery) = open(&disk);
        assert_eq!(recovery.damaged, [], "{lost} lost, and one more");
        model.matches(&log).unwrap();
    }
}

/// A log that lost all its segments and was refilled from the start reports no corruption.
#[test]
fn appending_after_all_segments_were_lost() {
    let (disk, mut model) = four_segments();
    for name in segments(&disk) {
        overwrite(&disk, &name, 64 << 10);
    }
    let (log, recovery) = open(&disk);
    assert_eq!(names_and_last(&recovery), (0, 1));
    model.records.clear();
    append(&log, &mut model, 1, 5, 2, 100);
    drop(log);
    let (log, recovery) = open(&disk);
    assert_eq!(recovery.damaged, []);
    model.matches(&log).unwrap();
}

/// A segment that recovery discarded does not reappear when a later segment would allow its header to be reconstructed.
#[test]
fn an_orphaned_segment_stays_discarded() {
    let (disk, mut model) = four_segments();
    let names = segments(&disk);
    overwrite(&disk, &names[2], 64 << 10);
    // Corrupt only the header; the first record is intact.
    overwrite(&disk, &names[3], 4096);
    let (log, recovery) = open(&disk);
    assert_eq!(names_and_last(&recovery), (12, 1));
    model.records.split_off(&13);
    append(&log, &mut model, 13, 14, 2, 100);
    drop(log);
    let (log, recovery) = open(&disk);
    assert_eq!(recovery.damaged, []);
    model.matches(&log).unwrap();
}

/// If the first segment is lost and a later one supersedes some of its entries, the log starts at the superseding
/// entries and accepts appends.
#[test]
fn what_superseded_lost_entries_stays() {
    let (disk, mut model) = four_segments();
    let (log, _) = open(&disk);
    append(&log, &mut model, 4, 5, 2, 100);
    drop(log);
    overwrite(&disk, &segments(&disk)[0], 64 << 10);
    let (log, recovery) = open(&disk);
    assert_eq!((recovery.first_index, recovery.last_index), (4, 5));
    assert_eq!((log.base(), log.damaged().len()), ((3, 1), 1));
    append(&log, &mut model, 6, 7, 3, 100);
    for index in 4..=7 {
        assert_eq!(log.entry(index).unwrap(), model.records[&index]);
    }
}

/// If no segment is usable, the log restarts empty and the discarded segments do not reappear.
#[test]
fn an_orphaned_segment_of_an_empty_log_stays_discarded() {
    let (disk, mut model) = four_segments();
    let names = segments(&disk);
    names[..3]
        .iter()
        .for_each(|name| disk.remove(name).unwrap());
    disk.remove("log.mark").unwrap();
    overwrite(&disk, &names[3], 4096);
    let (log, recovery) = open(&disk);
    assert_eq!(names_and_last(&recovery), (0, 1));
    model.records.clear();
    append(&log, &mut model, 1, 2, 2, 100);
    drop(log);
    let (log, recovery) = open(&disk);
    assert_eq!(recovery.damaged, []);
    model.matches(&log).unwrap();
}

/// Random logs with superseding appends and lost tails recover to the same state each time. Losing an older segment
/// afterwards does not resurrect superseded entries.
#[test]
fn random_losses() {
    for seed in 0..150 {
        let mut rng = Rng(seed);
        let disk = FaultBackend::new();
        let mut model = Content::default();
        for term in 1..=10 {
            let (log, recovery) = open(&disk);
            if recovery.damaged.is_empty() {
                model.matches(&log).unwrap_or_else(|reason| {
                    panic!("seed {seed}, term {term}: {reason}; {recovery:?}")
                });
            } else {
                assert_eq!(recovery.damaged.len(), 1, "seed {seed}: {recovery:?}");
                assert_eq!(recovery.damaged[0].last, None, "seed {seed}: {recovery:?}");
                model = Content::default();
                for record in log.read(1, u64::MAX, usize::MAX).unwrap() {
                    model.apply(&Event::Push(record));
                }
                assert_eq!(model.last().0, log.last_index());
            }
            let last = log.last_index();
            let first = last + 1 - (rng.next() % 4).min(last);
            let count = rng.next() % 6;
            append(&log, &mut model, first, first + count, term, 9000);
            drop(log);

            let names = segments(&disk);
            let fork = disk.fork();
            if names.len() > 1 {
                let at = (rng.next() % (names.len() as u64 - 1)) as usize;
                overwrite(&fork, &names[at], 64 << 10);
                let (log, recovery) = open(&fork);
                for index in log.first_index()..=log.last_index() {
                    match log.entry(index) {
                        Ok(found) => assert_eq!(
                            Some(&found),
                            model.records.get(&index),
                            "seed {seed}, term {term}: {recovery:?}"
                        ),
                        Err(e) => assert!(e.is_damaged(), "{e}"),
                    }
                }
            }
            if rng.next().is_multiple_of(3) {
                for name in names.iter().skip(1).rev().take(rng.next() as usize % 3) {
                    overwrite(&disk, name, 64 << 10);
                }
            }
        }
    }
}
