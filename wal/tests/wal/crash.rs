//! Crash exploration: stop at every disk operation, keep each subset of the unsynced data, and recover.
//!
//! After any crash the log must be in a state that it passed through at or after the last acknowledged one: no
//! acknowledged entry is missing, and no entry appears that was never appended. A crash must never be reported as
//! corruption. A recovered state must also survive the next crash.

use std::sync::Arc;

use crate::support::{Content, Event, History, Rng, options, record};
use std::io::ErrorKind;

use ferrolite_wal::backend::{FaultBackend, FaultKind, Operation};
use ferrolite_wal::{Error, Log, Record};

/// With up to this many unsynced parts, all subsets are tried. With more, subsets are sampled.
const EXHAUSTIVE_PARTS: usize = 4;
const RANDOM_CASES: u64 = 118;

fn batch(from: u64, to: u64, term: u64, len: usize) -> Vec<Record> {
    (from..to)
        .map(|index| record(index, term, len + (index as usize * 7) % 30))
        .collect()
}

/// Appends of all sizes; superseding within a segment, across segments and of unsynced entries; compaction with file
/// reuse; and resets.
fn workload(log: &Log, history: &mut History) -> Result<(), Error> {
    let h = history;
    h.append(log, &batch(1, 4, 1, 40))?;
    h.sync(log)?;
    h.append(log, &batch(4, 6, 1, 700))?;
    h.append(log, &batch(6, 8, 1, 10))?;
    h.sync(log)?;
    // Supersede acknowledged entries twice before the next sync.
    h.append(log, &batch(5, 9, 2, 300))?;
    h.append(log, &batch(6, 8, 3, 200))?;
    h.sync(log)?;
    // One batch that crosses a segment boundary.
    h.append(log, &batch(8, 14, 3, 30_000))?;
    h.sync(log)?;
    log.prepare()?;
    h.append(log, &batch(14, 16, 3, 100))?;
    // Larger than a segment.
    h.append(log, &batch(16, 17, 4, 100_000))?;
    h.append(log, &batch(17, 19, 4, 50))?;
    h.sync(log)?;
    h.drop_prefix(log, 12)?;
    h.append(log, &batch(19, 24, 4, 25_000))?;
    h.drop_prefix(log, 17)?;
    h.sync(log)?;
    // The same entries again, as in a leader's retransmission.
    h.append(log, &batch(22, 24, 4, 25_000))?;
    h.append(log, &batch(24, 25, 5, 5))?;
    h.reset(log, 40, 6)?;
    h.append(log, &batch(41, 44, 6, 60))?;
    h.sync(log)?;
    h.append(log, &batch(44, 46, 6, 40_000))?;
    h.drop_prefix(log, 44)?;
    h.append(log, &batch(44, 46, 7, 64))?;
    append_to_full_disk(log, h)?;
    // An unsynced entry has superseded the acknowledged entry 44.
    h.drop_prefix(log, 44)?;
    h.append(log, &batch(45, 46, 7, 40_000))?;
    h.sync(log)?;
    h.reset(log, 44, 7)?;
    h.append(log, &batch(45, 47, 8, 64))?;
    h.erase_prefix(log, 46)?;
    h.append(log, &batch(46, 48, 9, 64))?;
    h.sync(log)
}

/// Runs an append that is rejected because the disk fills up during its write.
fn append_to_full_disk(log: &Log, history: &mut History) -> Result<(), Error> {
    history.disk.inject(
        Operation::Write,
        0,
        FaultKind::HalfFails(ErrorKind::StorageFull),
    );
    match history.append(log, &batch(45, 48, 7, 600)) {
        Err(e) if e.is_full() => Ok(()),
        result => result,
    }
}

/// Runs the workload until the machine stops.
fn run(disk: &FaultBackend, history: &mut History) -> Result<(), Error> {
    history.disk = disk.clone();
    let (log, _) = Log::open(Arc::new(disk.clone()), options())?;
    workload(&log, history)
}

/// Recovers after a crash and checks the log's contents.
fn reopen(disk: &FaultBackend, history: &History) -> Result<Content, String> {
    let (log, recovery) =
        Log::open(Arc::new(disk.clone()), options()).map_err(|e| e.to_string())?;
    if !recovery.damaged.is_empty() {
        return Err(format!("a crash looks like damage: {:?}", recovery.damaged));
    }
    history.find(&log)
}

/// Checks one crash: the log recovers to a valid state, keeps that state through another crash, and accepts new
/// entries.
fn check(
    disk: &FaultBackend,
    history: &History,
    mut keep: impl FnMut(usize) -> bool,
) -> Result<(), String> {
    disk.crash(&mut keep);
    let found = reopen(disk, history)?;
    disk.crash(|_| false);
    let (log, recovery) =
        Log::open(Arc::new(disk.clone()), options()).map_err(|e| e.to_string())?;
    if !recovery.damaged.is_empty() || recovery.torn_bytes != 0 {
        return Err(format!("the second opening still finds {recovery:?}"));
    }
    found
        .matches(&log)
        .map_err(|reason| format!("what was recovered is gone after another crash: {reason}"))?;
    let mut after = found;
    let (last, term) = after.last();
    // Append the first lost entry again unchanged, or a new one if there is none.
    let again = history.events.iter().rev().find_map(|event| match event {
        Event::Push(record) if record.index == last + 1 && record.term >= term => {
            Some(record.clone())
        }
        _ => None,
    });
    let next = again.unwrap_or_else(|| record(last + 1, term.max(1), 33));
    log.append(std::slice::from_ref(&next))
        .map_err(|e| e.to_string())?;
    log.sync().map_err(|e| e.to_string())?;
    after.apply(&Event::Push(next));
    drop(log);
    disk.crash(|_| false);
    let (log, _) = Log::open(Arc::new(disk.clone()), options()).map_err(|e| e.to_string())?;
    after
        .matches(&log)
        .map_err(|reason| format!("after going on: {reason}"))
}

/// Explores the crashes at operation `stop` of `operations`. Returns the number of states checked.
fn explore(stop: u64, operations: u64) -> u64 {
    let disk = FaultBackend::new();
    disk.stop_after(stop);
    let mut history = History::default();
    let result = run(&disk, &mut history);
    assert_eq!(result.is_ok(), stop == operations, "stop {stop}");
    let parts = disk.unsynced();
    let mut states = 0;
    let mut one = |keep: &mut dyn FnMut(usize) -> bool, what: String| {
        states += 1;
        let fork = disk.fork();
        if let Err(reason) = check(&fork, &history, keep) {
            panic!(
                "stopped at operation {stop} of {operations}, {what} of {parts} parts kept: {reason}"
            );
        }
    };
    if parts <= EXHAUSTIVE_PARTS {
        for mask in 0..1u32 << parts {
            one(&mut |part| mask >> part & 1 == 1, format!("mask {mask:b}"));
        }
        return states;
    }
    one(&mut |_| false, "none".into());
    one(&mut |_| true, "all".into());
    let mut rng = Rng(stop);
    for draw in 0..RANDOM_CASES {
        // Lose one part, keep one part, keep about half, or keep most.
        let (seed, odd) = (rng.next(), (rng.next() % parts as u64) as usize);
        let mut coin = Rng(seed);
        let mut keep = |part: usize| match draw % 4 {
            0 => part != odd,
            1 => part == odd,
            2 => coin.next().is_multiple_of(2),
            _ => !coin.next().is_multiple_of(8),
        };
        one(&mut keep, format!("draw {draw} of seed {seed}"));
    }
    states
}

/// For a crash at every operation and with any surviving subset, no acknowledged entry is lost and no unexpected entry
/// appears.
#[test]
fn every_crash_keeps_every_promise() {
    let whole = FaultBackend::new();
    run(&whole, &mut History::default()).unwrap();
    let operations = whole.changes();
    let states: u64 = std::thread::scope(|scope| {
        let halves = [0, 1].map(|half| {
            let stops = (half..=operations).step_by(2);
            scope.spawn(move || stops.map(|stop| explore(stop, operations)).sum::<u64>())
        });
        halves.into_iter().map(|half| half.join().unwrap()).sum()
    });
    println!("crash exploration of the log: {states} states after {operations} operations");
    assert!(states >= 20_000, "only {states} states");
}
