//! Tests of the cache of open database files.
#![allow(clippy::unwrap_used)]
use std::path::Path;

use ferrolite_wal::backend::{Backend, FaultBackend, MemBackend};

use super::*;

const UNUSED: usize = 4;
const COUNT: u8 = 20;

fn files_on(disk: &FaultBackend) -> Files {
    let mark = Arc::new(CheckpointMark::open(&MemBackend::new()).unwrap());
    let directory = Directory::on(Arc::new(disk.clone()), Path::new("databases"));
    Files::new(
        directory,
        512,
        mark,
        Capacity::of_files(UNUSED),
        PageCache::new(1 << 20, true),
    )
}

fn name(number: u8) -> String {
    format!("{number:03}")
}

/// Writes one page, filled with its number, to each of many databases.
fn write_all(files: &Files) {
    for number in 0..COUNT {
        let write = |file: &PageFile| file.write_at(0, &[number; 512]);
        files.write(&name(number), [1], write).unwrap();
        assert!(files.all_open().len() <= UNUSED + 1);
    }
}

/// With any number of databases, few files are open, all are found in order, and a file in use is not closed.
#[test]
fn few_are_open() {
    let files = files_on(&FaultBackend::new());
    let used = files.get(&name(0)).unwrap();
    write_all(&files);
    assert!(Arc::ptr_eq(&used, &files.get(&name(0)).unwrap()));
    assert_eq!(files.names().len(), usize::from(COUNT));

    let (mut from, mut found) = (String::new(), Vec::new());
    while let Some((next, file)) = files.first_from(&from).unwrap() {
        assert_eq!(file.pages().unwrap(), 1);
        assert!(files.all_open().len() <= UNUSED + 1);
        from = format!("{next}\0");
        found.push(next);
    }
    assert!(found.into_iter().eq((0..COUNT).map(name)));

    assert!(files.known("other").unwrap().is_none());
    assert!(files.known(&name(7)).unwrap().is_some());
    files.remove(&name(7)).unwrap();
    assert!(files.sync(|| false).unwrap());
    assert!(files.known(&name(7)).unwrap().is_none());
}

/// A sync covers the names, pages and checksums of files that were closed unsynced, even after an interrupted sync.
#[test]
fn closed_files_survive_a_crash_after_the_sync() {
    let disk = FaultBackend::new();
    let files = files_on(&disk);
    write_all(&files);
    assert!(!files.sync(|| true).unwrap());
    assert_eq!(
        files.state.lock().unsynced.len(),
        usize::from(COUNT) - UNUSED
    );
    assert!(files.sync(|| false).unwrap());
    disk.crash(|_| false);
    let files = files_on(&disk);
    for number in 0..COUNT {
        let page = files.get(&name(number)).unwrap().read_page(1).unwrap();
        assert!(page.bytes == [number; 512] && page.sum.is_some());
    }
}

/// A new leader writes any number of files without waiting for the disk.
#[test]
fn writing_needs_no_sync() {
    let disk = FaultBackend::new();
    write_all(&files_on(&disk));
    disk.crash(|_| false);
    assert_eq!(disk.list().unwrap(), Vec::<String>::new());
}

/// A write that is lost while its file is closed fails every later sync, so the mark never passes it.
#[test]
fn lost_writes_are_detected() {
    for lost in ["001.sqlite", "001.sqlite-sums"] {
        let disk = FaultBackend::new();
        let files = files_on(&disk);
        write_all(&files);
        let file = disk.open(lost, false).unwrap();
        let last_sector = file.len().unwrap() - 512;
        file.write_at(last_sector, &[0; 512]).unwrap();
        for _ in 0..2 {
            let error = files.sync(|| false).unwrap_err();
            assert!(error.to_string().contains("has lost pages"), "{error}");
        }
    }
}
