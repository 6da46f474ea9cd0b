//! The files of the segments, of which few are open at a time.
//!
//! A log that somebody has kept from being shortened may have thousands of segments, and a process may not have thousands of
//! files open. So what the [map](super::map) has of a segment is a [`SegmentFile`]: it opens the file when it is read, and the
//! file that was not used for longest is closed for it. The segment that is written to stays open in any case, because the
//! writer holds its file itself; a segment is synced before it is not written to any more, so closing one loses nothing.
//!
//! When no descriptor is left, the log closes its own first, and then waits.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::backend::{Backend, BackendFile, is_out_of_descriptors, wait_for_descriptor};
use crate::segment::segment_name;

/// Maximum segments open at a time, besides the one that is written to. A log of the default size has no more.
const MAX_OPEN_FILES: usize = 32;

/// Opens the files of segments, and closes them.
#[derive(Debug)]
pub(super) struct FileCache {
    backend: Arc<dyn Backend>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// By number of the segment; the one that was used last is at the end.
    open: VecDeque<(u64, Arc<dyn BackendFile>)>,
    /// Segments with lower numbers are gone: what a late reader still opens of them is not kept.
    first: u64,
}

impl State {
    fn take(&mut self, number: u64) -> Option<Arc<dyn BackendFile>> {
        // Reads tend to stay in one segment, so look at the last one first.
        let at = self.open.iter().rposition(|(open, _)| *open == number)?;
        self.open.remove(at).map(|(_, file)| file)
    }

    /// Keeps a file open; returns another one, to be closed without the lock.
    fn keep(&mut self, number: u64, file: Arc<dyn BackendFile>) -> Option<Arc<dyn BackendFile>> {
        if number < self.first {
            return None;
        }
        let same = self.take(number);
        self.open.push_back((number, file));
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

    /// The file of segment `number`, to be opened when it is used.
    pub fn segment(self: &Arc<Self>, number: u64) -> Arc<dyn BackendFile> {
        Arc::new(SegmentFile {
            number,
            files: Arc::clone(self),
        })
    }

    /// The same for a segment whose file is open already.
    pub fn opened(
        self: &Arc<Self>,
        number: u64,
        file: Arc<dyn BackendFile>,
    ) -> Arc<dyn BackendFile> {
        let closed = self.state.lock().keep(number, file);
        drop(closed);
        self.segment(number)
    }

    /// The open file of segment `number`.
    pub fn get(&self, number: u64) -> io::Result<Arc<dyn BackendFile>> {
        {
            let mut state = self.state.lock();
            if let Some(file) = state.take(number) {
                state.open.push_back((number, Arc::clone(&file)));
                return Ok(file);
            }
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

    /// Hands over the file of segment `number`, which becomes something else, and no longer keeps it open.
    pub fn release(&self, number: u64) -> io::Result<Arc<dyn BackendFile>> {
        let open = self.state.lock().take(number);
        open.map_or_else(|| self.backend.open(&segment_name(number), false), Ok)
    }

    /// Segments before `first` are gone.
    pub fn forget_before(&self, first: u64) {
        let gone: VecDeque<_> = {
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

/// A segment's file, open or not.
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
}
