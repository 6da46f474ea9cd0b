//! Accounting for the engine's temporary files against the limit for temporary space.
//!
//! Sorters, hash tables and intermediate results open their files through the database's I/O, which wraps them
//! here. Temporary *tables* bypass that I/O; the session bounds them by their page count instead.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ferrolite_memory::Purpose;
use limbo_core::io::FileSyncType;
use limbo_core::{Buffer, Completion, CompletionError, File, LimboError};

use super::limits::{Exceeded, Limits, Resources};
use super::{enforce, note_transfer, with_current};

type Result<T> = std::result::Result<T, LimboError>;

/// The free space is checked each time a file has grown by this much.
const CHECK_DISK_BYTES: u64 = 4 << 20;
/// A file is small if it takes at most this fraction of the limit.
const SMALL_FRACTION: u64 = 16;
/// Small files may exceed the limit by this fraction together, so that one large sort does not fail all others.
const EXCESS_FRACTION: u64 = 4;
/// To commit temporary tables, the engine reads all their changed pages into memory and copies them. Its pager for them is
/// private, so that cannot be avoided. The tables may therefore take only this fraction of the available memory.
const TABLE_MEMORY_FRACTION: u64 = 3;
/// A smaller commit of temporary tables needs no charge.
const UNCHARGED_COMMIT_BYTES: u64 = 256 << 10;
/// Temporary tables of this size fit in their page cache.
const CACHED_TABLE_BYTES: u64 = 8 << 20;

/// Wraps a temporary file of the current statement, whose database has `database_bytes`.
pub(crate) fn counted(file: Arc<dyn File>, database_bytes: u64) -> Arc<dyn File> {
    let limited = with_current(|state| {
        let resources = state.limits.resources.clone()?;
        Some((resources, state.limits.temporary_bytes_for(database_bytes)))
    });
    match limited.flatten() {
        Some((resources, limit_bytes)) => Arc::new(Counted {
            file,
            resources,
            limit_bytes,
            bytes: AtomicU64::new(0),
        }),
        None => file,
    }
}

/// How large the temporary tables of one session may become, in bytes. `None` if they are unlimited.
pub fn table_bytes(limits: &Limits, database_bytes: u64) -> Option<u64> {
    let host = &limits.resources.as_ref()?.host;
    let on_disk = host.temporary_free_bytes().map(|free| free / 2);
    let in_memory = (host.memory())
        .map(|now| (now.available_bytes / TABLE_MEMORY_FRACTION).max(CACHED_TABLE_BYTES));
    let limit_bytes = limits.temporary_bytes_for(database_bytes);
    on_disk
        .into_iter()
        .chain(in_memory)
        .chain([limit_bytes])
        .min()
}

/// When a write to a temporary or private database is committed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Commit {
    /// At once, on this thread. It can therefore reuse the memory that an earlier commit has freed.
    Now,
    /// At the end of an explicit transaction.
    Later,
    /// After a savepoint, for which the engine also keeps a journal of the pages in memory.
    AfterSavepoint,
}

/// Reserves the memory for the commit of a temporary or private database of `bytes`, until the transaction ends.
pub fn admit_commit(database: usize, bytes: u64, commit: Commit) -> Result<()> {
    if bytes <= UNCHARGED_COMMIT_BYTES {
        return Ok(());
    }
    enforce(|state| {
        let Some(resources) = &state.limits.resources else {
            return Ok(());
        };
        let open = || resources.account().charge(Purpose::Commits);
        let charge = state.of_transaction.entry(database).or_insert_with(open);
        // All pages are copied, and those beyond the cache are read first.
        let needed = bytes.saturating_add(bytes.saturating_sub(CACHED_TABLE_BYTES));
        let needed = needed.saturating_add(bytes * u64::from(commit == Commit::AfterSavepoint));
        let needed = usize::try_from(needed).unwrap_or(usize::MAX);
        let grown = match commit {
            Commit::Now => charge.grow_to_reusing(needed),
            Commit::Later | Commit::AfterSavepoint => charge.grow_to(needed),
        };
        Ok(grown.map_err(Exceeded::from)?)
    })
}

struct Counted {
    file: Arc<dyn File>,
    resources: Arc<Resources>,
    limit_bytes: u64,
    /// The largest size that the file has had.
    bytes: AtomicU64,
}

impl Counted {
    fn admit_write(&self, pos: u64, len: usize) -> Result<()> {
        note_transfer(len)?;
        let end = pos.saturating_add(len as u64);
        let before = self.bytes.fetch_max(end, Ordering::Relaxed);
        if end <= before {
            return Ok(());
        }
        let all = &self.resources.temporary_bytes;
        let all_bytes = all.fetch_add(end - before, Ordering::Relaxed) + (end - before);
        let limit_bytes = self.limit_bytes;
        let is_small = end <= limit_bytes / SMALL_FRACTION;
        let excess_bytes = u64::from(is_small) * (limit_bytes / EXCESS_FRACTION);
        let exceeded = if all_bytes > limit_bytes.saturating_add(excess_bytes) {
            Exceeded::Temporary { limit_bytes }
        } else if end / CHECK_DISK_BYTES > before / CHECK_DISK_BYTES
            && (self.resources.host.temporary_free_bytes()).is_some_and(|free| all_bytes > free)
        {
            Exceeded::TemporaryDisk
        } else {
            return Ok(());
        };
        enforce(|_| Err(exceeded.into()))
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        let all = &self.resources.temporary_bytes;
        all.fetch_sub(*self.bytes.get_mut(), Ordering::Relaxed);
    }
}

/// Fails a transfer. The engine may already be waiting for its completion, so that fails too.
pub(crate) fn refuse(completion: &Completion) -> LimboError {
    let error = CompletionError::IOError(std::io::ErrorKind::Other, "the statement was stopped");
    completion.error(error);
    error.into()
}

impl File for Counted {
    fn lock_file(&self, exclusive: bool) -> Result<()> {
        self.file.lock_file(exclusive)
    }

    fn unlock_file(&self) -> Result<()> {
        self.file.unlock_file()
    }

    fn pread(&self, pos: u64, c: Completion) -> Result<Completion> {
        note_transfer(c.as_read().buf().len()).map_err(|_| refuse(&c))?;
        self.file.pread(pos, c)
    }

    fn pwrite(&self, pos: u64, buffer: Arc<Buffer>, c: Completion) -> Result<Completion> {
        self.admit_write(pos, buffer.len())
            .map_err(|_| refuse(&c))?;
        self.file.pwrite(pos, buffer, c)
    }

    fn pwritev(&self, pos: u64, buffers: Vec<Arc<Buffer>>, c: Completion) -> Result<Completion> {
        let len = buffers.iter().map(|buffer| buffer.len()).sum();
        self.admit_write(pos, len).map_err(|_| refuse(&c))?;
        self.file.pwritev(pos, buffers, c)
    }

    fn sync(&self, c: Completion, sync_type: FileSyncType) -> Result<Completion> {
        self.file.sync(c, sync_type)
    }

    fn size(&self) -> Result<u64> {
        self.file.size()
    }

    fn truncate(&self, len: u64, c: Completion) -> Result<Completion> {
        self.file.truncate(len, c)
    }
}
