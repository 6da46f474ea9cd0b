//! Model-based test: random operations on the log, including restarts, compared with a reference model.

use std::sync::Arc;

use crate::support::{Content, Event, History, options, record};
use std::io::ErrorKind;

use ferrolite_wal::backend::{Backend, FaultBackend, FaultKind, MemBackend, Operation};
use ferrolite_wal::{Error, Log};
use proptest::prelude::*;

#[derive(Debug, Clone)]
enum Step {
    /// Appends `count` records of `len` bytes, starting `back` entries before the end, with a term higher by `newer`.
    Append {
        count: u64,
        len: usize,
        back: u64,
        newer: u64,
    },
    Sync,
    Drop(u64),
    Erase(u64),
    Reset(u64),
    Prepare,
    Reopen,
    /// A power failure that loses all unsynced data.
    PowerCut,
    /// Limits the disk's free space to this many bytes.
    Fill(u64),
    /// Removes the limit on disk space.
    Free,
    /// The disk fills up halfway through the next write.
    DiskFull,
}

fn step() -> impl Strategy<Value = Step> {
    let len = prop_oneof![6 => 0usize..300, 3 => 300usize..9000, 1 => 60_000usize..150_000];
    prop_oneof![
        8 => (1u64..12, len, prop_oneof![4 => Just(0u64), 1 => 1u64..30], 0u64..2)
            .prop_map(|(count, len, back, newer)| Step::Append { count, len, back, newer }),
        4 => Just(Step::Sync),
        2 => (0u64..60).prop_map(Step::Drop),
        1 => (0u64..40).prop_map(Step::Erase),
        1 => (0u64..20).prop_map(Step::Reset),
        1 => Just(Step::Prepare),
        2 => Just(Step::Reopen),
        1 => Just(Step::PowerCut),
        1 => (0u64..200_000).prop_map(Step::Fill),
        1 => Just(Step::Free),
        1 => Just(Step::DiskFull),
    ]
}

fn open(disk: &Arc<dyn Backend>) -> Log {
    let (log, recovery) = Log::open(Arc::clone(disk), options()).unwrap();
    assert_eq!(recovery.damaged, []);
    log
}

/// Returns whether the operation succeeded. The only acceptable failure is a full disk.
fn taken(result: Result<(), Error>, full: bool) -> Result<bool, TestCaseError> {
    match result {
        Err(e) if full && e.is_full() => Ok(false),
        result => result
            .map(|()| true)
            .map_err(|e| TestCaseError::fail(e.to_string())),
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, failure_persistence: None, ..ProptestConfig::default() })]

    /// After any operations the log matches the model, including after a restart. Synced entries also survive a power
    /// failure.
    #[test]
    fn log_matches_the_model(steps in prop::collection::vec(step(), 1..50)) {
        let simulated = FaultBackend::new();
        let disk: Arc<dyn Backend> = Arc::new(simulated.clone());
        let mut log = open(&disk);
        let mut history = History::default();
        let mut model = Content::default();
        let mut full = false;
        for step in steps {
            match step {
                Step::Append { count, len, back, newer } => {
                    let (last, _) = model.last();
                    let first = (last + 1).saturating_sub(back).max(log.first_index());
                    let before = model.records.get(&(first - 1)).map_or(log.base().1, |r| r.term);
                    let term = (before + newer).max(1);
                    let records: Vec<_> = (first..first + count).map(|i| record(i, term, len)).collect();
                    if taken(history.append(&log, &records), full)? {
                        records.into_iter().for_each(|r| model.apply(&Event::Push(r)));
                    }
                }
                Step::Sync => {
                    prop_assert_eq!(log.sync().unwrap(), model.last().0);
                    history.acknowledge();
                }
                Step::Drop(ahead) => {
                    let first = log.first_index() + ahead;
                    history.drop_prefix(&log, first).unwrap();
                    prop_assert!(log.first_index() <= first);
                }
                Step::Erase(ahead) => {
                    let first = log.first_index() + ahead;
                    let erased = history.erase_prefix(&log, first);
                    if taken(erased.map(|erased| assert!(erased)), full)? {
                        prop_assert_eq!(log.first_index(), first.min(log.last_index() + 1));
                        prop_assert!(!log.has_unerased_entries());
                    }
                }
                Step::Reset(ahead) => {
                    let (index, term) = (model.last().0 + ahead, model.last().1.max(1));
                    if taken(history.reset(&log, index, term), full)? {
                        model.apply(&Event::Reset(index, term));
                    }
                }
                Step::Prepare => {
                    taken(log.prepare(), full)?;
                }
                Step::Fill(room) => {
                    simulated.set_capacity(Some(simulated.used() + room));
                    full = true;
                }
                Step::Free => {
                    simulated.set_capacity(None);
                    full = false;
                }
                Step::DiskFull => {
                    let half = FaultKind::HalfFails(ErrorKind::StorageFull);
                    simulated.inject(Operation::Write, 0, half);
                    let index = log.last_index() + 1;
                    let term = model.last().1.max(1);
                    let records = [record(index, term, 50), record(index + 1, term, 50)];
                    // The fault may instead hit a write of the hint, which is harmless.
                    if taken(history.append(&log, &records), true)? {
                        records.into_iter().for_each(|r| model.apply(&Event::Push(r)));
                    }
                }
                Step::Reopen => {
                    drop(log);
                    log = open(&disk);
                    history.acknowledge();
                }
                Step::PowerCut => {
                    drop(log);
                    simulated.crash(|_| false);
                    log = open(&disk);
                    model = history.find(&log).map_err(TestCaseError::fail)?;
                    history = History::from(&model);
                }
            }
            prop_assert_eq!(model.matches(&log), Ok(()));
        }
    }

    /// Any range of a payload reads back correctly.
    #[test]
    fn pieces_of_payloads(len in 0usize..5000, from in 0usize..5000, size in 0usize..600) {
        let (log, _) = Log::open(Arc::new(MemBackend::new()), options()).unwrap();
        let entry = record(1, 1, len);
        log.append(std::slice::from_ref(&entry)).unwrap();
        let mut piece = vec![0; size];
        let result = log.read_payload_at(1, from as u32, &mut piece);
        match entry.payload.get(from..from + size) {
            Some(expected) => prop_assert_eq!(&piece[..], expected),
            None => {
                let refused = matches!(result, Err(Error::TooLarge { .. }));
                prop_assert!(refused);
            }
        }
        prop_assert_eq!(log.payload_len(1).unwrap() as usize, len);
    }
}
