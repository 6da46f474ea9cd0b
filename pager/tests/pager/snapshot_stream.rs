//! Tests of the snapshot stream: it round-trips from any offset while files change, and invalid streams are rejected.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use ferrolite_pager::snapshot::DatabaseFiles;
use ferrolite_pager::{
    CheckpointMark, Error, PageFile, SnapshotSink, SnapshotSource, database_name, pending_install,
};
use ferrolite_wal::backend::MemBackend;
use proptest::prelude::*;

use crate::common;

const PAGE: usize = 512;

/// Creates databases with these page counts. Each page's content identifies it.
fn databases(dir: &Path, pages: &[u32]) -> Vec<(String, Arc<PageFile>, u32)> {
    std::fs::create_dir_all(dir).unwrap();
    let make = |(number, count): (usize, &u32)| {
        let file = PageFile::open(&dir.join(format!("{number}"))).unwrap();
        for page in 0..*count {
            let image = [(number as u8) << 5 | page as u8; PAGE];
            file.write_at(u64::from(page) * PAGE as u64, &image)
                .unwrap();
        }
        (format!("db/{number}"), Arc::new(file), *count)
    };
    pages.iter().enumerate().map(make).collect()
}

fn source(dir: &Path, pages: &[u32]) -> SnapshotSource {
    SnapshotSource::new(databases(dir, pages), PAGE as u32).unwrap()
}

/// The whole stream.
fn stream(source: &SnapshotSource) -> Vec<u8> {
    let (bytes, done) = source.read(0, usize::MAX).unwrap();
    assert!(done);
    assert_eq!(bytes.len() as u64, source.len());
    bytes
}

/// Returns the name and content of every database in the committed snapshot in `incoming`.
fn received(incoming: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in std::fs::read_dir(incoming).unwrap() {
        let entry = entry.unwrap();
        if let Some(name) = database_name(entry.file_name().to_str().unwrap()) {
            found.insert(name, std::fs::read(entry.path()).unwrap());
        }
    }
    let install = pending_install(incoming).unwrap().unwrap();
    let listed: BTreeMap<_, _> = install.databases().collect();
    assert_eq!(listed.len(), found.len());
    for (name, pages) in listed {
        assert_eq!(found[name].len(), pages as usize * PAGE);
    }
    found
}

/// Returns the offsets of all records and of the end of the stream.
fn boundaries(source: &SnapshotSource) -> BTreeSet<u64> {
    let mut offsets = BTreeSet::from([0]);
    let mut at = 0;
    loop {
        let (record, done) = source.read(at, 1).unwrap();
        at += record.len() as u64;
        offsets.insert(at);
        if done {
            return offsets;
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// While checkpoints write and truncate the files, every received page is a version that existed during the
    /// transfer, or zeros if it was truncated away.
    #[test]
    fn pages_are_of_some_time_during_the_transfer(
        pages in prop::collection::vec(0..9_u32, 0..5),
        chunks in prop::collection::vec(1..4000_usize, 1..30),
        writes in prop::collection::vec((0..5_usize, 0..12_u32, any::<u8>(), any::<bool>()), 0..60),
    ) {
        let dir = common::directory();
        let databases = databases(&dir.path().join("live"), &pages);
        let files: Vec<_> = databases.iter().map(|(_, file, _)| Arc::clone(file)).collect();
        let source = SnapshotSource::new(databases, PAGE as u32).unwrap();
        let content = |number: usize, page: u32| {
            let mut image = [0; PAGE];
            files[number].read_at(u64::from(page) * PAGE as u64, &mut image).unwrap();
            image
        };
        let mut seen: BTreeMap<(usize, u32), BTreeSet<[u8; PAGE]>> = BTreeMap::new();
        let mut note = || {
            for (number, count) in pages.iter().enumerate() {
                for page in 0..*count {
                    seen.entry((number, page)).or_default().insert(content(number, page));
                }
            }
        };
        note();
        let incoming = dir.path().join("incoming");
        let mut sink = SnapshotSink::begin(&incoming, 1).unwrap();
        let (mut chunks, mut writes) = (chunks.iter().cycle(), writes.iter());
        loop {
            let (chunk, done) = source.read(sink.offset(), *chunks.next().unwrap()).unwrap();
            sink.write(sink.offset(), &chunk).unwrap();
            prop_assert_eq!(done, sink.is_complete());
            if done {
                break;
            }
            for (number, page, byte, cut) in writes.by_ref().take(2) {
                let Some(file) = files.get(*number) else { continue };
                if *cut {
                    file.truncate(u64::from(*page) * PAGE as u64).unwrap();
                } else {
                    file.write_at(u64::from(*page) * PAGE as u64, &[*byte; PAGE]).unwrap();
                }
                note();
            }
        }
        prop_assert_eq!(sink.total(), Some(source.len()));
        sink.finish(b"").unwrap();
        let received = received(&incoming);
        prop_assert_eq!(received.len(), pages.len());
        for ((number, page), versions) in &seen {
            let at = *page as usize * PAGE;
            let image: [u8; PAGE] = received[&format!("db/{number}")][at..at + PAGE].try_into().unwrap();
            prop_assert!(versions.contains(&image), "database {number}, page {page}");
        }
    }

    /// Arbitrary bytes at any position never cause a panic.
    #[test]
    fn no_bytes_panic(
        prefix in 0..6000_usize,
        garbage in prop::collection::vec(any::<u8>(), 0..200),
    ) {
        let dir = common::directory();
        let stream = stream(&source(&dir.path().join("live"), &[3, 0, 2]));
        let mut bytes = stream[..prefix.min(stream.len())].to_vec();
        bytes.extend_from_slice(&garbage);
        let mut sink = SnapshotSink::begin(&dir.path().join("incoming"), 1).unwrap();
        if let Err(error) = sink.write(0, &bytes) {
            prop_assert!(error.is_corrupt(), "{error}");
        }
        // The valid prefix is kept, and the transfer resumes after it.
        sink.write(sink.offset(), &stream[sink.offset() as usize..]).unwrap();
        sink.finish(b"").unwrap();
    }
}

/// Every record can be read individually, and offsets inside a record are rejected.
#[test]
fn every_record_has_its_offset() {
    let dir = common::directory();
    for pages in [&[3, 0, 0, 2, 0][..], &[0], &[], &[4]] {
        let source = source(&dir.path().join(format!("{pages:?}")), pages);
        let whole = stream(&source);
        let boundaries = boundaries(&source);
        let records = 1 + pages.len() + pages.iter().sum::<u32>() as usize;
        assert_eq!(boundaries.len(), records + 1);
        for offset in 0..=source.len() + 2 {
            match source.read(offset, 1) {
                Ok((record, done)) => {
                    assert!(boundaries.contains(&offset), "{offset}");
                    let end = offset as usize + record.len();
                    assert_eq!(record, whole[offset as usize..end]);
                    assert_eq!(done, end == whole.len());
                }
                Err(error) => {
                    assert_eq!(error.kind(), std::io::ErrorKind::InvalidInput);
                    assert!(!boundaries.contains(&offset), "{offset}");
                }
            }
        }
        // No chunk exceeds the requested size, unless a single record does.
        for max in [50, 600, 1100, 3000] {
            let (chunk, _) = source.read(0, max).unwrap();
            assert!(chunk.len() <= max && boundaries.contains(&(chunk.len() as u64)));
        }
    }
}

/// A record with any bit flipped is rejected entirely, and the correct record is accepted afterwards.
#[test]
fn every_flipped_bit_is_found() {
    let dir = common::directory();
    let source = source(&dir.path().join("live"), &[2, 1]);
    let whole = stream(&source);
    let boundaries = boundaries(&source);
    let incoming = dir.path().join("incoming");
    let mut sink = SnapshotSink::begin(&incoming, 1).unwrap();
    for bit in 0..whole.len() * 8 {
        let record = *boundaries.range(..=bit as u64 / 8).next_back().unwrap();
        let mut bad = whole.clone();
        bad[bit / 8] ^= 1 << (bit % 8);
        let error = sink
            .write(sink.offset(), &bad[sink.offset() as usize..])
            .unwrap_err();
        assert!(error.is_corrupt(), "{error}");
        assert_eq!(sink.offset(), record, "bit {bit}");
    }
    sink.write(sink.offset(), &whole[sink.offset() as usize..])
        .unwrap();
    sink.finish(b"").unwrap();
    let received = received(&incoming);
    assert_eq!(received["db/0"], [[0; PAGE], [1; PAGE]].concat());
    assert_eq!(received["db/1"], [32; PAGE]);
}

/// Truncated streams and streams with trailing bytes are rejected.
#[test]
fn cut_off_and_overlong_streams_are_refused() {
    let dir = common::directory();
    let source = source(&dir.path().join("live"), &[1, 0, 1]);
    let whole = stream(&source);
    let boundaries = boundaries(&source);
    let incoming = dir.path().join("incoming");
    for len in 0..whole.len() {
        let mut sink = SnapshotSink::begin(&incoming, 1).unwrap();
        let result = sink.write(0, &whole[..len]);
        assert_eq!(result.is_ok(), boundaries.contains(&(len as u64)), "{len}");
        let error = sink.finish(b"").unwrap_err();
        assert!(matches!(error, Error::Incomplete { .. }), "{error}");
        assert!(pending_install(&incoming).unwrap().is_none());
    }
    let mut sink = SnapshotSink::begin(&incoming, 1).unwrap();
    sink.write(0, &whole).unwrap();
    assert!(sink.write(source.len(), b"x").unwrap_err().is_corrupt());
    for offset in [0, 1, source.len() + 1] {
        let error = sink.write(offset, &whole).unwrap_err();
        assert!(matches!(error, Error::OutOfOrder { .. }), "{error}");
    }
    sink.finish(b"").unwrap();
}

/// Encodes a stream header in the layout of version 1.
fn head(version: u32, page_size: u32, databases: u32, total: u64) -> Vec<u8> {
    let mut head = b"FERRSNAP".to_vec();
    head.extend_from_slice(&version.to_le_bytes());
    head.extend_from_slice(&crc32fast::hash(&head).to_le_bytes());
    head.extend_from_slice(&page_size.to_le_bytes());
    head.extend_from_slice(&databases.to_le_bytes());
    head.extend_from_slice(&total.to_le_bytes());
    head.extend_from_slice(&crc32fast::hash(&head).to_le_bytes());
    head
}

/// Encodes a database record in the layout of version 1.
fn database(ordinal: u32, name: &[u8], pages: u32) -> Vec<u8> {
    let mut covered = ordinal.to_le_bytes().to_vec();
    covered.extend_from_slice(&(name.len() as u16).to_le_bytes());
    covered.extend_from_slice(name);
    covered.extend_from_slice(&pages.to_le_bytes());
    let checksum = crc32fast::hash(&covered);
    covered.extend_from_slice(&checksum.to_le_bytes());
    covered.split_off(4)
}

/// Version 1 streams, which have no log indexes, are read. Their pages count as changed since every index.
#[test]
fn version_1_is_read() {
    let dir = common::directory();
    let mut stream = head(1, 512, 2, 36 + 11 + 11 + 3 * 516);
    stream.extend(database(0, b"a", 2));
    stream.extend(database(1, b"b", 1));
    for (ordinal, page_no) in [(0_u32, 1_u32), (0, 2), (1, 1)] {
        let page = [ordinal as u8 * 16 + page_no as u8; PAGE];
        let place = [ordinal.to_le_bytes(), page_no.to_le_bytes()].concat();
        let checksum = crc32fast::hash(&[&place[..], &page[..]].concat());
        stream.extend(page);
        stream.extend(checksum.to_le_bytes());
    }
    let incoming = dir.path().join("incoming");
    let mut sink = SnapshotSink::begin(&incoming, 1).unwrap();
    sink.write(0, &stream).unwrap();
    sink.finish(b"").unwrap();
    let expected = [
        ("a", [[1; PAGE], [2; PAGE]].concat()),
        ("b", vec![17; PAGE]),
    ];
    let expected = expected.map(|(name, bytes)| (name.to_owned(), bytes));
    assert_eq!(received(&incoming), expected.into());
    let mark = Arc::new(CheckpointMark::open(&MemBackend::new()).unwrap());
    let file = PageFile::open_checked(&incoming.join("a.sqlite"), 512, mark).unwrap();
    let known = file.read_page(2).unwrap().sum.unwrap();
    assert_eq!((known.index, known.adopted), (u64::MAX, true));
}

/// Records with a valid checksum but invalid content are rejected.
#[test]
fn invalid_records_with_valid_checksums_are_rejected() {
    let dir = common::directory();
    let write = |records: &[Vec<u8>]| {
        let mut sink = SnapshotSink::begin(&dir.path().join("incoming"), 1).unwrap();
        sink.write(0, &records.concat())
    };
    write(&[head(1, 512, 0, 36)]).unwrap();
    write(&[head(1, 512, 1, 47), database(0, b"a", 0)]).unwrap();
    for lie in [
        vec![head(0, 512, 0, 36)],
        vec![head(0, 512, 0, 36)],
        vec![head(1, 513, 0, 36)],
        vec![head(1, 1 << 17, 0, 36)],
        vec![head(1, 512, 0, 37)],
        vec![head(1, 512, 65_537, 1 << 30)],
        vec![head(1, 512, 1, 48), database(0, b"a", 0)],
        vec![head(1, 65536, 1, 47), database(0, b"a", u32::MAX)],
        vec![head(1, 512, 1, 47), database(1, b"a", 0)],
        vec![
            head(1, 512, 2, 58),
            database(0, b"a", 0),
            database(1, b"a", 0),
        ],
        vec![head(1, 512, 1, 46), database(0, b"", 0)],
        vec![head(1, 512, 1, 47), database(0, b"\0", 0)],
        vec![head(1, 512, 1, 47), database(0, b"\xff", 0)],
        vec![head(1, 512, 1, 287), database(0, &[b'a'; 241], 0)],
        vec![head(1, 512, 1, 146), database(0, &[b'/'; 100], 0)],
    ] {
        let error = write(&lie).unwrap_err();
        assert!(matches!(error, Error::Stream { .. }), "{error}");
    }
    let newer = write(&[head(3, 512, 0, 36)]).unwrap_err();
    assert!(newer.is_newer_format(), "{newer}");
    // A page record is rejected at another position.
    let source = source(&dir.path().join("live"), &[2]);
    let whole = stream(&source);
    let page = PAGE + 16;
    let first = whole.len() - 2 * page;
    let mut sink = SnapshotSink::begin(&dir.path().join("incoming"), 1).unwrap();
    sink.write(0, &whole[..first]).unwrap();
    assert!(
        sink.write(first as u64, &whole[first + page..])
            .unwrap_err()
            .is_corrupt()
    );
}

/// The source rejects a list of databases that a sink would reject.
#[test]
fn impossible_lists_are_refused() {
    let dir = common::directory();
    let file = Arc::new(PageFile::open(&dir.path().join("a")).unwrap());
    let list = |names: &[&str]| {
        let one = |name: &&str| ((*name).to_owned(), Arc::clone(&file), 1);
        names.iter().map(one).collect::<Vec<_>>()
    };
    assert!(SnapshotSource::new(list(&["a", "b"]), 4096).is_ok());
    for (names, page_size) in [(&["a", "a"], 4096), (&["a", ""], 4096), (&["a", "b"], 4095)] {
        assert!(
            SnapshotSource::new(list(names), page_size)
                .unwrap_err()
                .is_refused()
        );
    }
    let many = vec![(String::from("x"), Arc::clone(&file), 1); 65_537];
    assert!(SnapshotSource::new(many, 4096).unwrap_err().is_refused());
}

/// Reopens the files of a directory for each use.
#[derive(Debug)]
struct OnDisk(std::path::PathBuf);

impl DatabaseFiles for OnDisk {
    fn open(&self, database: &str) -> Result<Option<Arc<PageFile>>, Error> {
        let path = self.0.join(database);
        let mark = Arc::new(CheckpointMark::open(&MemBackend::new())?);
        let open = || PageFile::open_checked(&path, PAGE as u32, mark).map(Arc::new);
        path.exists().then(open).transpose()
    }
}

/// Files that are opened on demand arrive whole, in more than one batch of syncs. One that is deleted meanwhile arrives as zeros.
#[test]
fn files_are_opened_on_demand() {
    let dir = tempfile::tempdir().unwrap();
    let mut expected: BTreeMap<_, _> = (1..=40_u8)
        .map(|number| (number.to_string(), vec![number; 2 * PAGE]))
        .collect();
    for (name, bytes) in &expected {
        std::fs::write(dir.path().join(name), bytes).unwrap();
    }
    let names = expected.keys().cloned().chain(["missing".to_owned()]);
    let files = Arc::new(OnDisk(dir.path().to_owned()));
    let source = SnapshotSource::on_demand(names.collect(), files, PAGE as u32, 0).unwrap();
    std::fs::remove_file(dir.path().join("7")).unwrap();
    expected.get_mut("7").unwrap().fill(0);

    let incoming = dir.path().join("incoming");
    let mut sink = SnapshotSink::begin(&incoming, 1).unwrap();
    sink.write(0, &stream(&source)).unwrap();
    sink.finish(b"").unwrap();
    assert!(received(&incoming) == expected);
}
