//! The log's use of file descriptors, and its behaviour when they run out.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ferrolite_wal::Log;
use ferrolite_wal::backend::{
    Backend, BackendFile, FaultBackend, FaultKind, MemBackend, Operation,
};

use crate::support::{Content, Event, options, record};

/// An in-memory directory that counts its open files.
#[derive(Debug, Clone, Default)]
struct Counted {
    files: MemBackend,
    open: Arc<AtomicUsize>,
}

#[derive(Debug)]
struct CountedFile {
    file: Arc<dyn BackendFile>,
    open: Arc<AtomicUsize>,
}

impl Drop for CountedFile {
    fn drop(&mut self) {
        self.open.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Backend for Counted {
    fn list(&self) -> io::Result<Vec<String>> {
        self.files.list()
    }

    fn open(&self, name: &str, create: bool) -> io::Result<Arc<dyn BackendFile>> {
        let file = self.files.open(name, create)?;
        self.open.fetch_add(1, Ordering::SeqCst);
        let open = Arc::clone(&self.open);
        Ok(Arc::new(CountedFile { file, open }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.files.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.files.remove(name)
    }

    fn sync(&self) -> io::Result<()> {
        self.files.sync()
    }
}

impl BackendFile for CountedFile {
    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(offset, buf)
    }

    fn write_at(&self, offset: u64, buf: &[u8]) -> io::Result<()> {
        self.file.write_at(offset, buf)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync()
    }
}

/// A long log keeps few files open while it grows, is read in full, and is reopened.
#[test]
fn a_long_log_has_few_files_open() {
    const ENTRIES: u64 = 300;
    const MAX_OPEN: usize = 40;
    let disk = Counted::default();
    let open = || Log::open(Arc::new(disk.clone()), options()).unwrap().0;
    let few = || {
        let open = disk.open.load(Ordering::SeqCst);
        assert!(open <= MAX_OPEN, "{open} files are open");
    };
    let log = open();
    let mut model = Content::default();
    for index in 1..=ENTRIES {
        let record = record(index, 1, 60_000);
        log.append(std::slice::from_ref(&record)).unwrap();
        model.apply(&Event::Push(record));
        few();
    }
    log.sync().unwrap();
    model.matches(&log).unwrap();
    few();
    drop(log);
    assert_eq!(disk.open.load(Ordering::SeqCst), 0);

    let log = open();
    few();
    model.matches(&log).unwrap();
    few();
    // Files of dropped and recycled segments do not stay in the cache.
    log.drop_prefix(ENTRIES).unwrap();
    let open_files = disk.open.load(Ordering::SeqCst);
    assert!(open_files <= 5, "{open_files} files are open");
    assert_eq!(log.entry(ENTRIES).unwrap(), model.records[&ENTRIES]);
}

/// Without a free descriptor, an append that needs one is rejected as on a full disk and succeeds later. Reads wait.
#[test]
fn no_descriptor_is_no_failure() {
    let disk = FaultBackend::new();
    let open = || Log::open(Arc::new(disk.clone()), options()).unwrap().0;
    let log = open();
    let mut model = Content::default();
    for index in 1..=50 {
        let next = record(index, 1, 60_000);
        disk.inject(Operation::Open, 0, FaultKind::NoDescriptor);
        while let Err(error) = log.append(std::slice::from_ref(&next)) {
            assert!(error.is_full(), "{error}");
            model.matches(&log).unwrap();
        }
        model.apply(&Event::Push(next));
    }
    log.sync().unwrap();
    for _ in 0..3 {
        disk.inject(Operation::Open, 0, FaultKind::NoDescriptor);
    }
    model.matches(&log).unwrap();
    log.drop_prefix(40).unwrap();
    drop(log);
    disk.crash(|_| false);
    model.matches(&open()).unwrap();
}
