//! One database file: bytes at places, and promises about failures and rot.
//!
//! The file is an ordinary SQLite database; page `n` (counted from 1) lies at `(n - 1) · page size`. It is read by
//! the SQL engine and by snapshots, and written by checkpoints only: what is committed but not yet checkpointed
//! stands in the log. So a torn or lost write here costs nothing, as long as the checkpoint that made it is
//! repeated, and that is what [`CheckpointMark`] is for.
//!
//! There are two ways to open one. [`PageFile::open`] gives the bare file. [`PageFile::open_checked`] adds the
//! [sums](crate::checksums) of its pages, kept beside it: every write notes them, and every read compares. A write to a
//! bare file makes the sums beside it worthless, so they are removed before the first one. A file is to be open
//! once: two that are open at one time know nothing of each other's sums.
//!
//! What it promises:
//!
//! - After [`sync`](PageFile::sync) returned, everything written before is durable, with its sums.
//! - A failed write or sync *latches*: the system may have dropped the pages that it could not write and call the next
//!   sync a success, so no later one is believed. Reading goes on. The exception is a write for which there was no room:
//!   nothing that was promised is lost by it, and it may be tried again, and succeeds once there is.
//! - A checked read gives what was written, or an error with a [`CorruptPage`](crate::CorruptPage) inside. While a checkpoint that a crash interrupted
//!   has not been repeated, a page that differs proves nothing, and is given as it is.
//!
//! A reader never waits for a writer, unless it has met the page that is being written. No lock is taken on the file;
//! the data directory has one.

mod checked;
mod transaction;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use ferrolite_wal::backend::BackendFile;
use parking_lot::Mutex;

use crate::checksums::CHECKSUMS_SUFFIX;
use crate::directory::Directory;
use crate::error::Error;
use crate::mark::CheckpointMark;
use checked::Checked;

pub use checked::CheckedPage;
pub use transaction::{write_outcome, write_transaction, write_transaction_at};

/// A database file, open for reading and writing by any number of threads.
#[derive(Debug)]
pub struct PageFile {
    path: PathBuf,
    file: Arc<dyn BackendFile>,
    /// The sums, of a file that has them.
    checked: Option<Checked>,
    /// Sums beside a bare file, which have to go before it is written to.
    stale_checksums: Mutex<Option<(Directory, String)>>,
    /// One sync at a time: the system reports a lost page to one of two concurrent syncs only.
    syncing: Mutex<()>,
    /// The first failure of a write, truncation or sync; from then on the only answer to these.
    failed: OnceLock<Failure>,
}

/// A failure that is handed out again and again.
#[derive(Debug, Clone)]
struct Failure(Arc<io::Error>);

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for Failure {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.0.source()
    }
}

impl From<&Failure> for io::Error {
    fn from(failure: &Failure) -> io::Error {
        io::Error::new(failure.0.kind(), failure.clone())
    }
}

impl PageFile {
    /// Opens the file without sums; if there is none, makes an empty one whose name is durable on return.
    ///
    /// # Errors
    /// [`Error::Io`] when the file cannot be opened or made; [`Error::Refused`] for a path that names no file.
    pub fn open(path: &Path) -> Result<PageFile, Error> {
        let (directory, name) = split(path)?;
        PageFile::open_in(&directory, name)
    }

    /// [`open`](PageFile::open) of the file `name` in `directory`.
    ///
    /// # Errors
    /// Those of `open`.
    pub fn open_in(directory: &Directory, name: &str) -> Result<PageFile, Error> {
        let file = match directory.open(name, false)? {
            Some(file) => file,
            None => {
                let file = directory.create(name)?;
                directory.sync()?;
                file
            }
        };
        let checksums = format!("{name}{CHECKSUMS_SUFFIX}");
        let has_checksums = directory.open(&checksums, false)?.is_some();
        Ok(PageFile {
            stale_checksums: Mutex::new(has_checksums.then(|| (directory.clone(), checksums))),
            ..PageFile::new(directory.path_of(name), file, None)
        })
    }

    /// Opens the file with the sums beside it, for pages of `page_size` bytes. What is not there is made, and its name
    /// durable on return. `mark` is that of the node's checkpoints: it says when a difference is rot, and is the
    /// log index of pages that are written without one.
    ///
    /// # Errors
    /// [`Error::Io`]; [`Error::NewerFormat`] for sums that a newer program wrote; [`Error::Damaged`] for sums of pages
    /// of another size; [`Error::Refused`] for a page size that SQLite does not have.
    pub fn open_checked(
        path: &Path,
        page_size: u32,
        mark: Arc<CheckpointMark>,
    ) -> Result<PageFile, Error> {
        let (directory, name) = split(path)?;
        PageFile::open_checked_in(&directory, name, page_size, mark)
    }

    /// [`open_checked`](PageFile::open_checked) of the file `name` in `directory`.
    ///
    /// # Errors
    /// Those of `open_checked`.
    pub fn open_checked_in(
        directory: &Directory,
        name: &str,
        page_size: u32,
        mark: Arc<CheckpointMark>,
    ) -> Result<PageFile, Error> {
        let (file, checked, is_new) = Checked::open(directory, name, page_size, Some(mark))?;
        if is_new {
            directory.sync()?;
        }
        Ok(PageFile::new(directory.path_of(name), file, Some(checked)))
    }

    /// Like [`open_checked_in`](PageFile::open_checked_in), but does not sync the directory, so that one sync can cover many new
    /// files. The caller must sync it before it [finishes](CheckpointMark::finish) a checkpoint.
    ///
    /// # Errors
    /// Those of `open_checked`.
    pub fn open_without_directory_sync(
        directory: &Directory,
        name: &str,
        page_size: u32,
        mark: Arc<CheckpointMark>,
    ) -> Result<PageFile, Error> {
        let (file, checked, _) = Checked::open(directory, name, page_size, Some(mark))?;
        Ok(PageFile::new(directory.path_of(name), file, Some(checked)))
    }

    /// Opens a file with its sums, for pages of a snapshot to be written to it. The caller syncs the directory.
    pub(crate) fn open_to_install(
        directory: &Directory,
        name: &str,
        page_size: u32,
    ) -> Result<PageFile, Error> {
        let (file, checked, _) = Checked::open(directory, name, page_size, None)?;
        let path = directory.path_of(name);
        Ok(PageFile::new(path, file, Some(checked)))
    }

    fn new(path: PathBuf, file: Arc<dyn BackendFile>, checked: Option<Checked>) -> PageFile {
        PageFile {
            path,
            file,
            checked,
            stale_checksums: Mutex::default(),
            syncing: Mutex::new(()),
            failed: OnceLock::new(),
        }
    }

    /// Where the file was when it was opened.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Reads at byte `pos` until `buf` is full or the file ends, and returns how many bytes were read. Of a checked file,
    /// every page of which a part is read is compared whole.
    ///
    /// # Errors
    /// The system's error, with the path; [`io::ErrorKind::InvalidData`] with a [`CorruptPage`](crate::CorruptPage) inside for a page that is not
    /// what was written.
    pub fn read_at(&self, pos: u64, buf: &mut [u8]) -> io::Result<usize> {
        match &self.checked {
            None => self.read_raw(pos, buf),
            Some(checked) => checked.read_at(self, pos, buf),
        }
    }

    /// Writes all of `buf` at byte `pos`. The file grows as needed; a hole reads as zeros. In a checked file, pages that are
    /// written so count as of the mark's target.
    ///
    /// # Errors
    /// The system's error, with the path; then any part of `buf` may have been written, and every later write,
    /// truncation and sync fails in the same way, unless there was only no room.
    pub fn write_at(&self, pos: u64, buf: &[u8]) -> io::Result<()> {
        match &self.checked {
            None => self
                .remove_stale_checksums()
                .and_then(|()| self.write_raw(pos, buf)),
            Some(checked) => checked.write_at(self, pos, buf, checked.target()),
        }
    }

    /// Makes all that was written durable, and then the sums of it.
    ///
    /// # Errors
    /// The system's error, with the path; then every later write, truncation and sync fails in the same way, unless
    /// there was only no room for the sums.
    pub fn sync(&self) -> io::Result<()> {
        let _one_at_a_time = self.syncing.lock();
        self.check()?;
        self.latch_all("sync", self.file.sync())?;
        if let Some(checked) = &self.checked
            && let Some(checksums) = self.latch("write sums", checked.flush())?
        {
            self.latch_all("sync sums", checksums.sync())?;
        }
        // A write that failed meanwhile may have been one that this caller counts on.
        self.check()
    }

    /// Writes the sums out without a sync, so that the file can be closed and [synced later](Self::resume_unsynced). Like pages,
    /// the sums that are written must be covered by the mark's target.
    ///
    /// # Errors
    /// As [`write_at`](PageFile::write_at).
    pub fn flush(&self) -> io::Result<()> {
        self.check()?;
        let flushed = self
            .checked
            .as_ref()
            .map_or(Ok(()), Checked::write_checksums);
        self.latch("write sums", flushed)
    }

    /// Makes the next [`sync`](Self::sync) cover what was written and [flushed](Self::flush) before the file was reopened.
    pub fn resume_unsynced(&self) {
        if let Some(checked) = &self.checked {
            checked.resume_unsynced();
        }
    }

    /// Whether no write or sync has failed, and no corruption was found. Closing the file would forget these.
    #[must_use]
    pub fn is_healthy(&self) -> bool {
        self.failed.get().is_none()
            && self.corrupt_pages().is_empty()
            && self.damaged_checksum_sectors().is_empty()
    }

    /// Length in bytes.
    ///
    /// # Errors
    /// The system's error, with the path.
    #[allow(clippy::len_without_is_empty)] // an empty file is nothing special
    pub fn len(&self) -> io::Result<u64> {
        self.file.len().map_err(|e| self.named("measure", e))
    }

    /// Cuts the file, or extends it with zeros, to `len` bytes.
    ///
    /// # Errors
    /// As [`write_at`](PageFile::write_at).
    pub fn truncate(&self, len: u64) -> io::Result<()> {
        match &self.checked {
            None => self
                .remove_stale_checksums()
                .and_then(|()| self.truncate_raw(len)),
            Some(checked) => checked.truncate(self, len),
        }
    }

    /// Removes sums that would be wrong after the next write, durably.
    fn remove_stale_checksums(&self) -> io::Result<()> {
        let mut foreign = self.stale_checksums.lock();
        if let Some((directory, checksums)) = foreign.as_ref() {
            directory
                .remove(checksums)
                .and_then(|_| directory.sync())
                .map_err(io::Error::other)?;
            *foreign = None;
        }
        Ok(())
    }

    /// Whether the file can be closed, and opened again, without anybody noticing: all that was written is synced, nothing has
    /// failed, and no rot was found. A file without sums does not know.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        let checked = self.checked.as_ref();
        self.failed.get().is_none() && checked.is_some_and(Checked::is_clean)
    }

    fn read_raw(&self, pos: u64, buf: &mut [u8]) -> io::Result<usize> {
        self.file
            .read_at(pos, buf)
            .map_err(|e| self.named("read", e))
    }

    fn write_raw(&self, pos: u64, buf: &[u8]) -> io::Result<()> {
        self.check()?;
        self.latch("write", self.file.write_at(pos, buf))
    }

    fn truncate_raw(&self, len: u64) -> io::Result<()> {
        self.check()?;
        self.latch("truncate", self.file.set_len(len))
    }

    fn named(&self, operation: &str, error: io::Error) -> io::Error {
        io::Error::new(
            error.kind(),
            format!("cannot {operation} {}: {error}", self.path.display()),
        )
    }

    fn check(&self) -> io::Result<()> {
        self.failed
            .get()
            .map_or(Ok(()), |failure| Err(failure.into()))
    }

    /// Remembers a failure, unless it is that there is no room: a write that found none has lost nothing of what was
    /// written before.
    fn latch<T>(&self, operation: &str, result: io::Result<T>) -> io::Result<T> {
        match result {
            Err(e)
                if matches!(
                    e.kind(),
                    io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
                ) =>
            {
                Err(self.named(operation, e))
            }
            result => self.latch_all(operation, result),
        }
    }

    /// Remembers a failure of any kind: a sync that says there is no room has dropped what it should have written.
    fn latch_all<T>(&self, operation: &str, result: io::Result<T>) -> io::Result<T> {
        result.map_err(|e| {
            let error = Failure(Arc::new(self.named(operation, e)));
            self.failed.get_or_init(|| error).into()
        })
    }
}

/// The directory of a file, and the name in it.
fn split(path: &Path) -> Result<(Directory, &str), Error> {
    let name = path
        .file_name()
        .and_then(|name| name.to_str())
        .ok_or(Error::Refused {
            reason: "the path names no file, or one that is no UTF-8",
        })?;
    let parent = path
        .parent()
        .filter(|parent| !parent.as_os_str().is_empty());
    Ok((Directory::at(parent.unwrap_or(Path::new("."))), name))
}

#[cfg(test)]
mod tests;
