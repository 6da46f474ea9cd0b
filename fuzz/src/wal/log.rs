//! Fuzz target for corrupt and forged log files.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use ferrolite_wal::backend::{Backend, BackendFile, Layer, Layout, MemBackend, Transform};
use ferrolite_wal::{Log, LogOptions, Record, inspect};

use super::files::{Files, contents, damage, directory, flip};
use crate::tape::Tape;

/// The log's salt, which is fixed so that records can be forged.
const SALT: u64 = 42;
/// The offset of the first record in a segment.
const RECORDS_AT: usize = 4096;

/// Opening a corrupt log does not panic and returns no entry that was never written, and the log stays usable.
///
/// The first byte selects the fault: a single flipped bit, after which any loss must be *reported*; arbitrary
/// corruption; or forgery with recomputed checksums, after which any content is allowed, but no panic. Its highest bit
/// selects segments with gaps, as on an encrypted disk.
pub fn wal_log(data: &[u8]) {
    let mut tape = Tape::new(data);
    let fault = tape.byte();
    let valid = valid_log(fault >= 128);
    let mut files = valid.files.clone();
    match fault % 4 {
        0 => {
            flip(&mut files, &mut tape);
            check(&directory(&files), valid, Guarantee::AllOrReported);
        }
        1 | 2 => {
            for _ in 0..=tape.byte() % 8 {
                damage(&mut files, &mut tape);
            }
            check(&directory(&files), valid, Guarantee::OnlyWritten);
        }
        _ => {
            for _ in 0..=tape.byte() % 8 {
                forge(&mut files, &mut tape);
            }
            check(&directory(&files), valid, Guarantee::Anything);
        }
    }
}

/// What the log guarantees after a fault.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Guarantee {
    /// Every entry is present or reported as corrupt.
    AllOrReported,
    /// No entry appears that was never appended.
    OnlyWritten,
    /// Any forged content may appear.
    Anything,
}

fn options() -> LogOptions {
    let mut options = LogOptions::default();
    options.segment_bytes = 64 << 10;
    options.spares = 0;
    options.salt = Some(SALT);
    options
}

/// Stores files as they are, but in blocks like those of encryption, so that the log leaves gaps.
#[derive(Debug)]
struct Blocks<F>(F);

impl Transform for Blocks<()> {
    fn wrap(self: Arc<Self>, file: Arc<dyn BackendFile>, _: Layout) -> Arc<dyn BackendFile> {
        Arc::new(Blocks(file))
    }
}

impl BackendFile for Blocks<Arc<dyn BackendFile>> {
    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }

    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        self.0.read_at(offset, buf)
    }

    fn write_at(&self, offset: u64, buf: &[u8]) -> io::Result<()> {
        self.0.write_at(offset, buf)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync()
    }

    fn block_bytes(&self) -> u32 {
        460
    }
}

fn mount(disk: &MemBackend, has_gaps: bool) -> Arc<dyn Backend> {
    let layer = has_gaps.then(|| Layer::new(Arc::new(Blocks(()))));
    let disk = Arc::new(disk.clone());
    layer.unwrap_or_default().directory(disk, Layout::Records)
}

/// A log that was written without faults.
struct ValidLog {
    has_gaps: bool,
    files: Files,
    /// Its entries, by index.
    entries: BTreeMap<u64, Record>,
    /// The entries that were superseded.
    superseded: Vec<Record>,
}

fn record(index: u64, term: u64, len: usize) -> Record {
    let seed = index.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ term << 32;
    let payload: Vec<u8> = seed.to_le_bytes().into_iter().cycle().take(len).collect();
    Record {
        index,
        term,
        kind: 1,
        payload: Bytes::from(payload),
    }
}

/// Builds three segments. The second supersedes the end of the first, and the third starts because the second is full.
fn valid_log(has_gaps: bool) -> &'static ValidLog {
    static VALID: [OnceLock<ValidLog>; 2] = [OnceLock::new(), OnceLock::new()];
    VALID[usize::from(has_gaps)].get_or_init(|| {
        let backend = MemBackend::new();
        let (log, _) = Log::open(mount(&backend, has_gaps), options()).expect("an empty log");
        let mut valid = ValidLog {
            has_gaps,
            files: Vec::new(),
            entries: BTreeMap::new(),
            superseded: Vec::new(),
        };
        for (first, last, term, len) in [
            (1, 4, 1, 50),
            (3, 6, 2, 200),
            (7, 7, 2, 61_000),
            (8, 9, 3, 0),
            (10, 14, 3, 90),
        ] {
            let records: Vec<_> = (first..=last).map(|n| record(n, term, len)).collect();
            log.append(&records).expect("memory takes it");
            log.sync().expect("memory takes it");
            valid
                .superseded
                .extend(valid.entries.split_off(&first).into_values());
            valid
                .entries
                .extend(records.into_iter().map(|r| (r.index, r)));
        }
        drop(log);
        valid.files = contents(&backend);
        let first = valid.files.iter().find(|(name, _)| name.ends_with(".log"));
        let version = first.map(|(_, bytes)| bytes[8]);
        assert_eq!(version, Some(1 + u8::from(has_gaps)));
        valid
    })
}

fn check(disk: &MemBackend, valid: &ValidLog, holds: Guarantee) {
    let before = contents(disk);
    let report = inspect::log(disk);
    assert!(contents(disk) == before, "looking changed something");
    let (log, recovery) = match Log::open(mount(disk, valid.has_gaps), options()) {
        Ok(opened) => opened,
        Err(error) => {
            assert!(
                holds != Guarantee::AllOrReported,
                "one bit, and the log is gone: {error}"
            );
            return;
        }
    };
    assert_eq!(
        (recovery.first_index, recovery.last_index),
        (log.first_index(), log.last_index())
    );
    // Only forgery can claim more entries than these files hold.
    assert!(holds == Guarantee::Anything || log.last_index() <= 14);
    // Offline inspection agrees with recovery.
    let report = report.expect("the log can be opened");
    assert_eq!(
        (report.first_index, report.last_index, report.torn_bytes),
        (
            recovery.first_index,
            recovery.last_index,
            recovery.torn_bytes
        )
    );
    assert_eq!(report.damaged, recovery.damaged);
    assert_eq!((report.base, &report.terms), (log.base(), &log.term_runs()));
    let readable = readable(&log);
    for entry in readable.values() {
        let known = valid.entries.get(&entry.index) == Some(entry);
        let old = holds == Guarantee::OnlyWritten && valid.superseded.contains(entry);
        assert!(
            known || old || holds == Guarantee::Anything,
            "an entry that nobody wrote: {entry:?}"
        );
    }
    if holds == Guarantee::AllOrReported {
        for index in valid.entries.keys() {
            let reported = recovery
                .damaged
                .iter()
                .any(|range| range.first <= *index && range.last.is_none_or(|last| *index <= last));
            assert!(
                readable.contains_key(index) || reported,
                "entry {index} is missing and not reported: {recovery:?}"
            );
        }
    }
    append_and_reopen(mount(disk, valid.has_gaps), log, readable, holds);
}

/// Returns the readable entries, each read both alone and as part of a range.
fn readable(log: &Log) -> BTreeMap<u64, Record> {
    let (first, last) = (log.first_index(), log.last_index());
    // Forged headers may claim any number of entries, so read only the first and last hundred.
    let ends = (first..=last)
        .take(100)
        .chain(last.saturating_sub(99).max(first)..=last);
    let mut found = BTreeMap::new();
    for index in ends {
        match log.entry(index) {
            Ok(entry) => {
                assert_eq!(entry.index, index);
                // Only a forged entry has term 0, for which the log reports an unknown term.
                assert_eq!(log.term(index).unwrap_or(0), entry.term);
                assert_eq!(
                    log.payload_len(index).ok().map(|len| len as usize),
                    Some(entry.payload.len())
                );
                let range = log
                    .read(index, index.saturating_add(1), usize::MAX)
                    .unwrap_or_default();
                assert_eq!(range.as_slice(), std::slice::from_ref(&entry));
                found.insert(index, entry);
            }
            Err(error) => assert!(error.is_damaged(), "entry {index}: {error}"),
        }
    }
    // This drops nothing, but fails if the log has stopped.
    log.drop_prefix(0)
        .expect("what cannot be read does not stop the log");
    found
}

/// An opened log accepts new entries and keeps them along with the old ones, even if its tail was lost.
fn append_and_reopen(
    disk: Arc<dyn Backend>,
    log: Log,
    mut readable: BTreeMap<u64, Record>,
    holds: Guarantee,
) {
    let (last, term) = (
        log.last_index(),
        readable.values().map(|entry| entry.term).max().unwrap_or(0),
    );
    let Some(next) = last.checked_add(1) else {
        return;
    };
    let new = record(next, term.max(3).saturating_add(1), 300);
    if let Err(error) = log.append(std::slice::from_ref(&new)) {
        assert!(holds == Guarantee::Anything, "no more entries: {error}");
        return;
    }
    if let Err(error) = log.sync() {
        assert!(holds == Guarantee::Anything, "no more entries: {error}");
        return;
    }
    drop(log);
    readable.insert(next, new);
    let again = Log::open(disk, options());
    if holds == Guarantee::Anything {
        return;
    }
    let (again, recovery) = again.expect("it was open a moment ago");
    for (index, entry) in &readable {
        match again.entry(*index) {
            Ok(found) => assert_eq!(found, *entry),
            Err(error) => panic!("entry {index} is lost: {error}; {recovery:?}"),
        }
    }
}

/// Modifies a segment header or a record header and recomputes its checksum.
fn forge(files: &mut Files, tape: &mut Tape<'_>) {
    let mut segments: Vec<_> = files
        .iter_mut()
        .filter(|(name, bytes)| name.ends_with(".log") && bytes.len() > RECORDS_AT)
        .collect();
    let nth = usize::from(tape.byte()) % segments.len().max(1);
    let Some((_, bytes)) = segments.get_mut(nth) else {
        return;
    };
    let (what, field) = (tape.byte(), usize::from(tape.byte()));
    let number = match what >> 6 {
        0 => u64::from(tape.short()),
        1 => (u64::MAX >> (tape.byte() % 64)).wrapping_sub(tape.byte().into()),
        2 => u64::from(tape.long()),
        _ => u64::from(tape.long()) << 32 | u64::from(tape.long()),
    };
    if what & 2 == 0 {
        // Modify both copies of the segment header. All fields except the last two have eight bytes.
        for copy in [0, 2048] {
            let header = &mut bytes[copy..copy + 92];
            let at = 8 + field % 10 * 8;
            header[at..at + 8].copy_from_slice(&number.to_le_bytes());
            seal(header, 12);
            seal(header, 88);
        }
    } else {
        // Choose one of the first possible record offsets, or any offset.
        let places = (bytes.len() - RECORDS_AT) / 8 - 8;
        let place = tape.place(if what & 4 == 0 { 64 } else { places });
        let offset = RECORDS_AT + place.min(places) * 8;
        let segment = u64::from_le_bytes(bytes[16..24].try_into().expect("eight bytes"));
        let header = &mut bytes[offset..offset + 48];
        let at = field % 11 * 4;
        let number = &number.to_le_bytes()[..if what & 1 == 0 { 8 } else { 4 }];
        let end = 44.min(at + number.len());
        header[at..end].copy_from_slice(&number[..end - at]);
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(&SALT.to_le_bytes());
        hasher.update(&segment.to_le_bytes());
        hasher.update(
            &u32::try_from(offset)
                .expect("a segment is small")
                .to_le_bytes(),
        );
        hasher.update(&header[..44]);
        header[44..].copy_from_slice(&hasher.finalize().to_le_bytes());
    }
}

/// Writes the checksum of the first `len` bytes after them.
fn seal(bytes: &mut [u8], len: usize) {
    let checksum = crc32fast::hash(&bytes[..len]);
    bytes[len..len + 4].copy_from_slice(&checksum.to_le_bytes());
}
