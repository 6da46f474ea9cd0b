//! An LRU cache of open segment files.
//!
//! A log that is prevented from compacting can have thousands of segments, more than a process may keep open. The
//! [map](super::map) therefore holds a [`SegmentFile`] per segment, which opens the file on demand and evicts the least
//! recently used one. The active segment always stays open, because the writer has its own handle. A segment is synced
//! before the writer leaves it, so closing a file loses nothing.
//!
//! If file descriptors run out, the cache closes its own files first and then waits.

use std::io;
use std::sync::Arc;

use hashlink::LinkedHashMap;
use parking_lot::Mutex;

use crate::backend::{Backend, BackendFile, is_out_of_descriptors, wait_for_descriptor};
use crate::segment::segment_name;

/// Maximum number of open segments in addition to the active one. A log of the default size has no more than this.
const MAX_OPEN_FILES: usize = 32;

/// The cache of open segment files.
#[derive(Debug)]
pub(super) struct FileCache {
    backend: Arc<dyn Backend>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// Open files by their segment numbers, most recently used last.
    open: LinkedHashMap<u64, Arc<dyn BackendFile>>,
    /// Segments below this number have been dropped. They are not cached if a late reader opens them.
    first: u64,
}

impl State {
    /// Caches a file. Returns the evicted file, which the caller closes after releasing the lock.
    fn keep(&mut self, number: u64, file: Arc<dyn BackendFile>) -> Option<Arc<dyn BackendFile>> {
        if number < self.first {
            return None;
        }
        let same = self.open.insert(number, file);
        if self.open.len() > MAX_OPEN_FILES {
            return self.open.pop_front().map(|(_, oldest)| oldest);
        }
        same
    }
}

impl FileCache {
    pub fn new(backend: Arc<dyn Backend>) -> Arc<FileCache> {
        Arc::new(FileCache {
            backend,
            state: Mutex::default(),
        })
    }

    /// Returns a handle that opens segment `number` on demand.
    pub fn segment(self: &Arc<Self>, number: u64) -> Arc<dyn BackendFile> {
        Arc::new(SegmentFile {
            number,
            files: Arc::clone(self),
        })
    }

    /// Like [`segment`](Self::segment), for a file that is already open.
    pub fn opened(
        self: &Arc<Self>,
        number: u64,
        file: Arc<dyn BackendFile>,
    ) -> Arc<dyn BackendFile> {
        let closed = self.state.lock().keep(number, file);
        drop(closed);
        self.segment(number)
    }

    /// Returns the file of segment `number`, opening it if necessary.
    pub fn get(&self, number: u64) -> io::Result<Arc<dyn BackendFile>> {
        if let Some(file) = self.state.lock().open.to_back(&number) {
            return Ok(Arc::clone(file));
        }
        let name = segment_name(number);
        let file = wait_for_descriptor(|| {
            let opened = self.backend.open(&name, false);
            if opened.as_ref().is_err_and(is_out_of_descriptors) {
                let oldest = self.state.lock().open.pop_front();
                drop(oldest);
            }
            opened
        })?;
        let closed = self.state.lock().keep(number, Arc::clone(&file));
        drop(closed);
        Ok(file)
    }

    /// Removes the file of segment `number` from the cache and returns it for recycling.
    pub fn release(&self, number: u64) -> io::Result<Arc<dyn BackendFile>> {
        let open = self.state.lock().open.remove(&number);
        open.map_or_else(|| self.backend.open(&segment_name(number), false), Ok)
    }

    /// Evicts the segments before `first`, which have been dropped.
    pub fn forget_before(&self, first: u64) {
        let gone: LinkedHashMap<_, _> = {
            let mut state = self.state.lock();
            state.first = state.first.max(first);
            let (gone, kept) = std::mem::take(&mut state.open)
                .into_iter()
                .partition(|(number, _)| *number < first);
            state.open = kept;
            gone
        };
        drop(gone);
    }
}

/// A segment file that is opened on demand.
#[derive(Debug)]
struct SegmentFile {
    number: u64,
    files: Arc<FileCache>,
}

impl BackendFile for SegmentFile {
    fn len(&self) -> io::Result<u64> {
        self.files.get(self.number)?.len()
    }

    fn read_at(&self, offset: u64, buf: &mut [u8]) -> io::Result<usize> {
        self.files.get(self.number)?.read_at(offset, buf)
    }

    fn write_at(&self, offset: u64, buf: &[u8]) -> io::Result<()> {
        self.files.get(self.number)?.write_at(offset, buf)
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.files.get(self.number)?.set_len(len)
    }

    fn sync(&self) -> io::Result<()> {
        self.files.get(self.number)?.sync()
    }

    fn block_bytes(&self) -> u32 {
        self.files.get(self.number).map_or(1, |it| it.block_bytes())
    }

    fn rewrite_at(&self, offset: u64, buf: &[u8]) -> io::Result<()> {
        self.files.get(self.number)?.rewrite_at(offset, buf)
    }
}
