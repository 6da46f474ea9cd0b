//! Tests of encrypted files and keyrings: a model, crashes, tampering, key sources and golden files.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation
)]

mod crashes;
mod files;
mod golden;
mod keys;
mod space;

use std::sync::Arc;

use ferrolite_encryption::{Cipher, KeySource, Keys, StoredFile, layer_with_key};
use ferrolite_wal::backend::{Backend, BackendFile, FaultBackend, Layout};
use ferrolite_wal::{Log, LogOptions, Record, Recovery};

const PAGES: Layout = Layout::Pages(1024);
/// The stored sizes of the header, of a block of records, and of a page.
const HEADER: usize = 512;
const SECTOR: usize = 512;
const PAGE: usize = 1024 + 52;

fn through(disk: &FaultBackend, layout: Layout) -> Arc<dyn Backend> {
    layer_with_key(Cipher::fastest(), &[1; 32]).directory(Arc::new(disk.clone()), layout)
}

fn keys(byte: u8) -> Keys {
    KeySource::bytes([byte; 32]).load().unwrap()
}

fn contents(file: &dyn BackendFile) -> Vec<u8> {
    let mut bytes = vec![0; file.len().unwrap() as usize + 7];
    let read = file.read_at(0, &mut bytes).unwrap();
    assert_eq!(read + 7, bytes.len());
    bytes.truncate(read);
    bytes
}

fn read(directory: &dyn Backend, name: &str) -> Vec<u8> {
    contents(&*directory.open(name, false).unwrap())
}

fn write(directory: &dyn Backend, name: &str, offset: usize, bytes: &[u8]) {
    let file = directory.open(name, true).unwrap();
    file.write_at(offset as u64, bytes).unwrap();
    file.sync().unwrap();
    directory.sync().unwrap();
}

fn pattern(len: usize) -> Vec<u8> {
    (0..len).map(|it| (it % 251) as u8 + 1).collect()
}

/// The names, layouts and lengths of the files of a small directory.
const FILES: [(&str, Layout, usize); 3] = [
    ("records", Layout::Records, 1000),
    ("pages", PAGES, 2048),
    ("empty", Layout::Records, 0),
];

fn plain_directory() -> FaultBackend {
    let disk = FaultBackend::new();
    for (name, _, len) in FILES {
        write(&disk, name, 0, &pattern(len));
    }
    disk
}

fn stored_files(disk: &FaultBackend) -> [StoredFile; 3] {
    FILES.map(|(name, layout, _)| StoredFile {
        directory: Arc::new(disk.clone()),
        name: name.to_owned(),
        layout,
    })
}

fn assert_whole(directory: &dyn Backend) {
    for (name, _, len) in FILES {
        assert_eq!(read(directory, name), pattern(len), "{name}");
    }
}

fn open_log(directory: Arc<dyn Backend>) -> Result<(Log, Recovery), ferrolite_wal::Error> {
    let mut options = LogOptions::default();
    (options.segment_bytes, options.salt) = (64 << 10, Some(1));
    Log::open(directory, options)
}

fn record(index: u64) -> Record {
    let payload = pattern([30, 700, 5, 25_000][index as usize % 4]).into();
    Record {
        index,
        term: 1,
        kind: 0,
        payload,
    }
}

fn assert_log(directory: Arc<dyn Backend>, acknowledged: u64) {
    let (log, recovery) = open_log(directory).unwrap();
    assert!(recovery.damaged.is_empty(), "{recovery:?}");
    assert!(recovery.last_index >= acknowledged);
    for index in 1..=recovery.last_index {
        assert_eq!(log.entry(index).unwrap(), record(index));
    }
}
