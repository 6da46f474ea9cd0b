//! Temporary files that are held in memory, for a sort with LIMIT.
//!
//! The engine's sorter writes to a temporary file as soon as its rows exceed its [buffer](crate::engine::page_caches). A sort that keeps only
//! its first rows calls [`hold`]. The files that the statement opens from then on stay in memory, up to a part of its
//! memory limit. A file moves to disk when it no longer fits, or when a write does not append to it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use limbo_core::io::FileSyncType;
use limbo_core::{Buffer, Completion, File, LimboError};
use parking_lot::Mutex;

use super::limits::{Limits, Resources};
use super::temp_files::refuse;
use super::with_current;

type Result<T> = std::result::Result<T, LimboError>;

/// The files may take this fraction of the statement's memory limit, up to [`MAX_BYTES`].
const MEMORY_FRACTION: u64 = 4;
const MAX_BYTES: u64 = 256 << 20;
/// Files that take at most this fraction of their share can be copied, together with the sorter's buffer.
const COPYABLE_FRACTION: u64 = 3;

/// The memory for the files of one run of a statement.
pub(super) struct Share {
    limit_bytes: u64,
    resources: Option<Arc<Resources>>,
    used_bytes: AtomicU64,
    has_overflowed: AtomicBool,
}

impl Share {
    fn new(limits: &Limits) -> Self {
        Self {
            limit_bytes: limit_bytes(limits),
            resources: limits.resources.clone(),
            used_bytes: AtomicU64::new(0),
            has_overflowed: AtomicBool::new(false),
        }
    }

    /// Claims memory, unless that exceeds the share or the process uses half of its memory already.
    fn claim(&self, bytes: u64) -> bool {
        let memory = self.resources.as_ref().and_then(|it| it.host.memory());
        let fits = self.used_bytes.load(Ordering::Relaxed) + bytes <= self.limit_bytes
            && memory.is_none_or(|it| it.available_bytes > it.total_bytes / 2);
        if fits {
            self.used_bytes.fetch_add(bytes, Ordering::Relaxed);
        } else {
            self.has_overflowed.store(true, Ordering::Relaxed);
        }
        fits
    }
}

fn limit_bytes(limits: &Limits) -> u64 {
    (limits.memory_bytes / MEMORY_FRACTION).min(MAX_BYTES)
}

/// Returns how large the held files of the current statement may be, if they are still to be copied in memory.
pub fn copyable_bytes() -> u64 {
    with_current(|state| limit_bytes(&state.limits) / COPYABLE_FRACTION).unwrap_or(0)
}

/// Holds the further temporary files of the current statement in memory. Returns whether all of them have fitted so far, and
/// a copy would fit too.
pub fn hold() -> bool {
    let fits = with_current(|state| {
        let share = state
            .run
            .held
            .get_or_insert_with(|| Arc::new(Share::new(&state.limits)));
        !share.has_overflowed.load(Ordering::Relaxed)
            && share.used_bytes.load(Ordering::Relaxed) <= share.limit_bytes / COPYABLE_FRACTION
    });
    fits.unwrap_or(true)
}

/// Wraps a new temporary file of the current statement, if that has called [`hold`].
pub(crate) fn held(file: Arc<dyn File>) -> Arc<dyn File> {
    match with_current(|state| state.run.held.clone()).flatten() {
        Some(share) => Arc::new(Held {
            file,
            contents: Mutex::new(Some(Contents {
                share,
                writes: Vec::new(),
                bytes: 0,
            })),
        }),
        None => file,
    }
}

struct Held {
    file: Arc<dyn File>,
    /// `None` once they have moved to the file.
    contents: Mutex<Option<Contents>>,
}

struct Contents {
    share: Arc<Share>,
    /// Each write with its position. They follow each other without gaps.
    writes: Vec<(u64, Arc<Buffer>)>,
    bytes: u64,
}

impl Contents {
    /// Returns false if the data cannot be held.
    fn append(&mut self, pos: u64, data: &[u8]) -> bool {
        if pos != self.bytes || !self.share.claim(data.len() as u64) {
            return false;
        }
        // The engine may reuse its buffer.
        self.writes
            .push((pos, Arc::new(Buffer::new(data.to_vec()))));
        self.bytes += data.len() as u64;
        true
    }

    /// Returns the number of bytes read.
    fn read(&self, pos: u64, into: &mut [u8]) -> usize {
        let first = self
            .writes
            .partition_point(|(start, data)| start + data.len() as u64 <= pos);
        let mut done = 0;
        for (start, data) in self.writes.iter().skip(first) {
            let skipped = usize::try_from(pos.saturating_sub(*start)).unwrap_or(usize::MAX);
            let count = data.len().saturating_sub(skipped).min(into.len() - done);
            let source = data.as_slice().get(skipped..skipped + count);
            match source.zip(into.get_mut(done..done + count)) {
                Some((source, target)) if count > 0 => target.copy_from_slice(source),
                _ => break,
            }
            done += count;
        }
        done
    }
}

impl Drop for Contents {
    fn drop(&mut self) {
        self.share
            .used_bytes
            .fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl Held {
    /// Moves the contents to disk, for a transfer that fails if that does.
    fn release(&self, transfer: &Completion) -> Result<()> {
        let contents = self.contents.lock().take();
        for (pos, data) in contents.iter().flat_map(|it| &it.writes) {
            let done = Completion::new_write(|_| {});
            // All I/O completes before the call returns.
            match self.file.pwrite(*pos, Arc::clone(data), done) {
                Ok(done) if done.succeeded() => {}
                failed => {
                    let refused = refuse(transfer);
                    return Err(failed.err().unwrap_or(refused));
                }
            }
        }
        Ok(())
    }
}

fn completed(transfer: Completion, bytes: usize) -> Result<Completion> {
    transfer.complete(i32::try_from(bytes).map_err(|_| refuse(&transfer))?);
    Ok(transfer)
}

impl File for Held {
    fn lock_file(&self, exclusive: bool) -> Result<()> {
        self.file.lock_file(exclusive)
    }

    fn unlock_file(&self) -> Result<()> {
        self.file.unlock_file()
    }

    fn pread(&self, pos: u64, c: Completion) -> Result<Completion> {
        let read = |contents: &Contents| contents.read(pos, c.as_read().buf().as_mut_slice());
        let bytes = self.contents.lock().as_ref().map(read);
        match bytes {
            Some(bytes) => completed(c, bytes),
            None => self.file.pread(pos, c),
        }
    }

    fn pwrite(&self, pos: u64, buffer: Arc<Buffer>, c: Completion) -> Result<Completion> {
        let append = |contents: &mut Contents| contents.append(pos, buffer.as_slice());
        if self.contents.lock().as_mut().is_some_and(append) {
            return completed(c, buffer.len());
        }
        self.release(&c)?;
        self.file.pwrite(pos, buffer, c)
    }

    fn pwritev(&self, pos: u64, buffers: Vec<Arc<Buffer>>, c: Completion) -> Result<Completion> {
        self.release(&c)?;
        self.file.pwritev(pos, buffers, c)
    }

    fn sync(&self, c: Completion, sync_type: FileSyncType) -> Result<Completion> {
        self.release(&c)?;
        self.file.sync(c, sync_type)
    }

    fn size(&self) -> Result<u64> {
        let held = self.contents.lock().as_ref().map(|it| it.bytes);
        held.map_or_else(|| self.file.size(), Ok)
    }

    fn truncate(&self, len: u64, c: Completion) -> Result<Completion> {
        self.release(&c)?;
        self.file.truncate(len, c)
    }
}
