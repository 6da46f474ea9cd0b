//! The spill file, for pages that exceed a view's memory limit.
//!
//! A spilled page belongs to a transaction that is not yet in the log, so it is never needed after a restart. The file
//! is never synced, and any earlier contents are overwritten. It consists of reusable page-sized slots, and is
//! truncated when all of them are free.

use std::io;
use std::sync::Arc;

use crate::backend::BackendFile;

/// The slot of a spilled page, and the write that put it there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct SpillLocation {
    slot: u64,
    /// Unique per write, so that a reader without the lock can detect that the slot was reused.
    write: u64,
}

impl SpillLocation {
    /// Returns the location that [`Spill::append`] returns `pages` calls later, if nothing else is written in between.
    pub fn after(self, pages: u32) -> Self {
        Self {
            slot: self.slot + u64::from(pages),
            write: self.write + u64::from(pages),
        }
    }
}

#[derive(Debug)]
pub(super) struct Spill {
    file: Arc<dyn BackendFile>,
    page_size: u64,
    /// Number of slots allocated so far.
    end: u64,
    free: Vec<u64>,
    /// Number of slots that are neither in use nor in `free`.
    abandoned: u64,
    writes: u64,
    /// Set if truncating the file failed. The file is then no longer used.
    failed: Option<io::ErrorKind>,
}

impl Spill {
    pub fn new(file: Arc<dyn BackendFile>, page_size: usize) -> Spill {
        Spill {
            file,
            page_size: page_size as u64,
            end: 0,
            free: Vec::new(),
            abandoned: 0,
            writes: 0,
            failed: None,
        }
    }

    pub fn file(&self) -> Arc<dyn BackendFile> {
        Arc::clone(&self.file)
    }

    /// Returns the size of the pages in the file, in bytes.
    #[cfg(test)]
    pub fn bytes(&self) -> u64 {
        (self.end - self.free.len() as u64 - self.abandoned) * self.page_size
    }

    /// Returns the memory used by the free list, in bytes.
    #[cfg(test)]
    pub fn memory_bytes(&self) -> u64 {
        (self.free.capacity() * size_of::<u64>()) as u64
    }

    pub fn offset(&self, location: SpillLocation) -> u64 {
        location.slot * self.page_size
    }

    /// Writes a page to a free slot.
    pub fn write(&mut self, page: &[u8]) -> io::Result<SpillLocation> {
        let slot = self.free.pop().unwrap_or(self.end);
        self.write_to(slot, page)
    }

    /// Writes a page to a new slot at the end of the file.
    pub fn append(&mut self, page: &[u8]) -> io::Result<SpillLocation> {
        self.write_to(self.end, page)
    }

    fn write_to(&mut self, slot: u64, page: &[u8]) -> io::Result<SpillLocation> {
        if let Some(failed) = self.failed {
            return Err(failed.into());
        }
        self.end = self.end.max(slot + 1);
        self.writes += 1;
        let written = SpillLocation {
            slot,
            write: self.writes,
        };
        match self.file.write_at(self.offset(written), page) {
            Ok(()) => Ok(written),
            Err(e) => {
                self.free(written);
                Err(e)
            }
        }
    }

    /// Frees a slot.
    pub fn free(&mut self, location: SpillLocation) {
        self.free.push(location.slot);
        self.clear_if_unused();
    }

    /// Frees a number of slots without listing them, so they are not reused.
    pub fn abandon(&mut self, slots: u64) {
        self.abandoned += slots;
        self.clear_if_unused();
    }

    fn clear_if_unused(&mut self) {
        if self.free.len() as u64 + self.abandoned == self.end {
            self.clear();
        }
    }

    /// Frees all slots.
    pub fn clear(&mut self) {
        if self.end > 0 {
            self.failed = self.file.set_len(0).err().map(|e| e.kind());
        }
        self.end = 0;
        self.free = Vec::new();
        self.abandoned = 0;
    }
}
