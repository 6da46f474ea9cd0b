//! Fuzz target for slot files, which store small values durably.

use ferrolite_wal::backend::{Backend, MemBackend};
use ferrolite_wal::{Error, SlotFile, SlotKind, inspect};

use super::files::{contents, damage, directory, flip};
use crate::tape::Tape;

const KIND: SlotKind = SlotKind {
    name: "value",
    magic: *b"FUZZSLOT",
    version: 1,
};

/// A corrupt or arbitrary slot file yields only values that were saved, and one flipped bit or lost block loses
/// nothing. Any file that can be opened keeps the values that are saved afterwards.
///
/// The first byte selects the case.
pub fn wal_slot(data: &[u8]) {
    let mut tape = Tape::new(data);
    match tape.byte() % 4 {
        0 | 1 => damaged(&mut tape),
        2 => any_file(tape.rest()),
        _ => any_value(tape.rest()),
    }
}

/// Saves a few values and corrupts the file.
fn damaged(tape: &mut Tape<'_>) {
    let backend = MemBackend::new();
    let mut saved = vec![vec![1; usize::from(tape.byte())]];
    let slots = SlotFile::create(&backend, KIND, &saved[0]).expect("memory takes it");
    for nth in 0..tape.byte() % 4 {
        let value = vec![nth + 2; usize::from(tape.byte())];
        slots.save(&value).expect("memory takes it");
        saved.push(value);
    }
    drop(slots);
    let newest = saved.last().cloned();
    let mut files = contents(&backend);
    let harmless = match tape.byte() % 3 {
        0 => {
            flip(&mut files, tape);
            true
        }
        1 => {
            let block = usize::from(tape.byte() % 4) * 4096;
            files[0].1[block..block + 4096].fill(tape.byte());
            true
        }
        _ => {
            for _ in 0..=tape.byte() % 4 {
                damage(&mut files, tape);
            }
            false
        }
    };
    let disk = directory(&files);
    look(&disk);
    match SlotFile::open(&disk, KIND) {
        Ok(Some((slots, value))) => {
            assert!(saved.contains(&value), "a value that was never saved");
            assert!(!harmless || Some(&value) == newest.as_ref(), "an old value");
            save_and_reopen(&disk, &slots);
        }
        Ok(None) => assert!(!harmless, "the file is gone"),
        Err(error) => assert!(!harmless && error.is_damaged(), "{error}"),
    }
}

/// Uses the input as the contents of the file.
fn any_file(bytes: &[u8]) {
    let disk = directory(&vec![(KIND.name.to_owned(), bytes.to_vec())]);
    look(&disk);
    match SlotFile::open(&disk, KIND) {
        Ok(Some((slots, _))) => save_and_reopen(&disk, &slots),
        Ok(None) => panic!("the file is there"),
        Err(error) => assert!(
            error.is_damaged() || matches!(error, Error::NewerFormat { .. }),
            "{error}"
        ),
    }
}

/// Uses the input as a value, which is stored or rejected.
fn any_value(bytes: &[u8]) {
    let disk = MemBackend::new();
    match SlotFile::create(&disk, KIND, bytes) {
        Ok(slots) => {
            let (_, found) = SlotFile::open(&disk, KIND)
                .expect("it was just made")
                .expect("it is there");
            assert_eq!(found, bytes);
            save_and_reopen(&disk, &slots);
        }
        Err(error) => assert!(error.is_refused(), "{error}"),
    }
}

/// Inspection reports the value that opening the file yields, or corruption if there is no value.
fn look(disk: &MemBackend) {
    let before = contents(disk);
    let report = inspect::slot(disk, KIND);
    match (report, SlotFile::open(disk, KIND)) {
        (Ok(Some(report)), Ok(Some((_, value)))) => assert_eq!(report.value, Some(value)),
        (Ok(Some(report)), Err(error)) => {
            assert!(error.is_damaged() && report.value.is_none(), "{error}");
            assert_eq!(report.damage().count(), 4);
        }
        (Ok(None), Ok(None)) => {}
        (Err(report), Err(error)) => assert_eq!(report.to_string(), error.to_string()),
        (report, opened) => panic!("{report:?}, {opened:?}"),
    }
    assert!(contents(disk) == before, "looking changed something");
}

/// An opened file accepts new values and yields the last one saved.
fn save_and_reopen(disk: &dyn Backend, slots: &SlotFile) {
    for value in [&b"again"[..], b"", &[9; 300]] {
        slots.save(value).expect("memory takes it");
        let (_, found) = SlotFile::open(disk, KIND)
            .expect("it was just saved")
            .expect("it is there");
        assert_eq!(found, value);
    }
}
