//! Crash-safe installation of a staged snapshot: one commit point, followed by idempotent steps.
//!
//! The file `complete` is the commit record. After all staging files are synced, it is written under a temporary name,
//! synced and renamed, so it exists only if they all do. The remaining steps are:
//!
//! ```text
//! apply   remove the databases that the snapshot lacks, and the files that SQLite left next to any database
//!         full snapshot: rename each file still in incoming/ over the live one, checksums first
//!         incremental snapshot: write the pages and their checksums to the live files, and sync these
//!         sync both directories
//! …       the caller restores its own state from `meta`
//! clear   remove `complete`, then the directory
//! ```
//!
//! A crash between any two steps leaves `complete`, and the next start repeats all of them. A file that is no longer in
//! `incoming/` was already moved, and pages are simply written again. Between `apply` and `clear`, the databases may
//! therefore be used only for repeatable operations.

use std::collections::HashSet;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use super::format::{Database, MAX_DATABASES};
use super::staging::ChangedPages;
use crate::bytes::{self, Reader};
use crate::checksums::CHECKSUMS_SUFFIX;
use crate::directory::{Directory, SIDECAR_SUFFIXES};
use crate::error::Error;
use crate::format::is_page_size;
use crate::naming;

/// Magic number of the file `complete`.
const MAGIC: [u8; 8] = *b"FERRINST";
/// The version of `complete` that this release writes, and the newest that it reads.
const VERSION: u32 = 2;
/// The version without checksums and incremental snapshots.
const BARE_VERSION: u32 = 1;
/// Name of the commit record. No database file has this name.
const COMPLETE: &str = "complete";
/// Temporary name of the commit record.
const COMPLETE_NEW: &str = "complete.new";
/// Maximum size of the caller's metadata.
pub const MAX_META_BYTES: usize = 16 << 20;
/// Maximum size of `complete`. A longer file is corrupt.
const MAX_COMPLETE_BYTES: usize = 64 << 20;

/// The content of the file `complete`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Complete {
    /// Whether the files of a full snapshot come with checksum files.
    pub has_checksums: bool,
    pub id: u64,
    pub page_size: u32,
    /// The base index of an incremental snapshot, or 0 for a full one.
    pub base: u64,
    pub meta: Vec<u8>,
    pub databases: Vec<Database>,
}

impl Complete {
    /// Durably writes the file, which commits the snapshot.
    pub(super) fn save(&self, directory: &Directory) -> Result<(), Error> {
        let bytes = self.encode()?;
        let file = directory.create(COMPLETE_NEW)?;
        file.set_len(0)
            .and_then(|()| file.write_at(0, &bytes))
            .and_then(|()| file.sync())
            .map_err(|e| Error::io("write", &directory.path_of(COMPLETE_NEW), e))?;
        directory.rename(COMPLETE_NEW, COMPLETE)?;
        directory.sync()
    }

    fn encode(&self) -> Result<Vec<u8>, Error> {
        let too_large = || Error::TooLarge {
            what: "snapshot metadata size in bytes",
            len: self.meta.len() as u64,
            max: MAX_META_BYTES as u64,
        };
        let meta_len = u32::try_from(self.meta.len()).map_err(|_| too_large())?;
        if self.meta.len() > MAX_META_BYTES {
            return Err(too_large());
        }
        // The sink accepts at most MAX_DATABASES.
        let count = u32::try_from(self.databases.len()).unwrap_or(u32::MAX);
        let mut bytes = bytes::prefix(MAGIC, VERSION);
        bytes.extend_from_slice(&self.id.to_le_bytes());
        bytes.extend_from_slice(&self.page_size.to_le_bytes());
        bytes.extend_from_slice(&self.base.to_le_bytes());
        bytes.extend_from_slice(&meta_len.to_le_bytes());
        bytes.extend_from_slice(&self.meta);
        bytes.extend_from_slice(&count.to_le_bytes());
        for database in &self.databases {
            database.encode_fields(&mut bytes);
        }
        let checksum = crc32fast::hash(&bytes);
        bytes.extend_from_slice(&checksum.to_le_bytes());
        Ok(bytes)
    }

    fn decode(path: &Path, bytes: &[u8]) -> Result<Complete, Error> {
        let damaged = |reason| Error::damaged(path, reason);
        let cut_off = || Error::damaged(path, "it is truncated");
        let mut reader = Reader::new(bytes);
        let version = bytes::version(&mut reader, MAGIC)
            .ok_or_else(|| damaged("its magic number is wrong"))?;
        if version > VERSION {
            let path = path.display().to_string();
            return Err(Error::NewerFormat {
                path,
                found: version,
                supported: VERSION,
            });
        }
        let (covered, checksum) = bytes
            .len()
            .checked_sub(4)
            .and_then(|len| bytes.split_at_checked(len))
            .ok_or_else(cut_off)?;
        if version < BARE_VERSION || Reader::new(checksum).u32() != Some(crc32fast::hash(covered)) {
            return Err(damaged("its checksum is wrong"));
        }
        let mut reader = Reader::new(covered);
        reader.take(bytes::PREFIX_BYTES).ok_or_else(cut_off)?;
        let id = reader.u64().ok_or_else(cut_off)?;
        let page_size = reader.u32().ok_or_else(cut_off)?;
        let base = match version {
            BARE_VERSION => 0,
            _ => reader.u64().ok_or_else(cut_off)?,
        };
        let meta_len = reader.u32().ok_or_else(cut_off)?;
        let meta = reader.take(meta_len as usize).ok_or_else(cut_off)?.to_vec();
        let count = reader.u32().ok_or_else(cut_off)?;
        if !is_page_size(page_size) || count > MAX_DATABASES {
            return Err(damaged("its fields are inconsistent"));
        }
        let mut databases = Vec::new();
        for _ in 0..count {
            // Databases are encoded as in the stream version with the same number.
            let database = Database::decode_fields(&mut reader, version, base).map_err(damaged)?;
            databases.push(database);
        }
        if !reader.is_empty() {
            return Err(damaged("it has trailing bytes"));
        }
        Ok(Complete {
            has_checksums: version > BARE_VERSION,
            id,
            page_size,
            base,
            meta,
            databases,
        })
    }
}

/// A committed snapshot that must be installed. See [`apply`](PendingInstall::apply).
#[derive(Debug)]
pub struct PendingInstall {
    directory: Directory,
    complete: Complete,
    /// Whether `apply` has completed.
    is_applied: AtomicBool,
}

/// Returns the committed snapshot in `dir`, if any. Call this on every start, before opening the databases.
///
/// # Errors
/// Returns [`Error::Damaged`] if the commit record is corrupt, [`Error::NewerFormat`] if a newer release wrote it, and
/// [`Error::Io`] if reading fails.
pub fn pending_install(dir: &Path) -> Result<Option<PendingInstall>, Error> {
    pending_install_in(&Directory::at(dir))
}

/// Like [`pending_install`], for a [`Directory`].
///
/// # Errors
/// See [`pending_install`].
pub fn pending_install_in(directory: &Directory) -> Result<Option<PendingInstall>, Error> {
    let path = directory.path_of(COMPLETE);
    let Some(file) = directory.open(COMPLETE, false)? else {
        return Ok(None);
    };
    let failed = |e| Error::io("read", &path, e);
    let len = file.len().map_err(failed)?;
    let len = usize::try_from(len)
        .ok()
        .filter(|len| *len <= MAX_COMPLETE_BYTES)
        .ok_or_else(|| Error::damaged(&path, "it is too long"))?;
    let mut bytes = vec![0; len];
    let read = file.read_at(0, &mut bytes).map_err(failed)?;
    bytes.truncate(read);
    let complete = Complete::decode(&path, &bytes)?;
    Ok(Some(PendingInstall {
        directory: directory.clone(),
        complete,
        is_applied: AtomicBool::new(false),
    }))
}

/// Removes `dir` and the incomplete snapshot in it. Does nothing if `dir` does not exist.
///
/// # Errors
/// Returns [`Error::InstallPending`] if the snapshot is committed, and [`Error::Io`] if the removal fails.
pub fn discard(dir: &Path) -> Result<(), Error> {
    discard_in(&Directory::at(dir))
}

/// Like [`discard`], for a [`Directory`].
///
/// # Errors
/// See [`discard`].
pub fn discard_in(directory: &Directory) -> Result<(), Error> {
    if directory.open(COMPLETE, false)?.is_some() {
        return Err(Error::InstallPending {
            path: directory.path().display().to_string(),
        });
    }
    directory.remove_all()
}

impl PendingInstall {
    /// Returns the metadata that was passed to [`finish`](super::SnapshotSink::finish).
    #[must_use]
    pub fn meta(&self) -> &[u8] {
        &self.complete.meta
    }

    /// Returns the caller's id for the snapshot.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.complete.id
    }

    /// Returns the page size of all databases.
    #[must_use]
    pub fn page_size(&self) -> u32 {
        self.complete.page_size
    }

    /// Returns the base index of an incremental snapshot, or 0 for a full one.
    ///
    /// After an incremental snapshot, the live files may still contain pages up to the mark's previous target, so the
    /// log must also be replayed that far before they are used.
    #[must_use]
    pub fn base(&self) -> u64 {
        self.complete.base
    }

    /// Returns the name and page count of each database.
    pub fn databases(&self) -> impl Iterator<Item = (&str, u32)> {
        self.complete
            .databases
            .iter()
            .map(|database| (database.name.as_str(), database.pages))
    }

    /// Replaces all databases in `databases_dir` with those of the snapshot. The directory must be on the same file
    /// system.
    ///
    /// This is idempotent. The databases must not be accessed concurrently, and a [`PageFile`](crate::PageFile) that
    /// was opened earlier becomes invalid.
    ///
    /// # Errors
    /// Returns [`Error::Damaged`], before changing anything, if a staging file is corrupt. Returns [`Error::Io`] if an
    /// operation fails; the call can then be retried.
    pub fn apply(&self, databases_dir: &Path) -> Result<(), Error> {
        self.apply_in(&Directory::at(databases_dir))
    }

    /// Like [`apply`](PendingInstall::apply), for a [`Directory`].
    ///
    /// # Errors
    /// See [`apply`](PendingInstall::apply).
    pub fn apply_in(&self, databases: &Directory) -> Result<(), Error> {
        if self.complete.base == 0 {
            self.move_files(databases)?;
        } else {
            self.write_changes(databases)?;
        }
        // Sync the new names before the removal of the old ones, so that a crash in between cannot lose a file.
        databases.sync()?;
        self.directory.sync()?;
        self.is_applied.store(true, Ordering::Release);
        Ok(())
    }

    fn move_files(&self, databases: &Directory) -> Result<(), Error> {
        let mut moves = Vec::new();
        let mut wanted = HashSet::new();
        for database in &self.complete.databases {
            let file = naming::file_name(&database.name)?;
            let checksums = format!("{file}{CHECKSUMS_SUFFIX}");
            // Move the checksums first. If only one of the two files has moved, a crash interrupted an earlier attempt.
            if self.complete.has_checksums {
                if self.directory.open(&checksums, false)?.is_some() {
                    moves.push(checksums.clone());
                }
                wanted.insert(checksums);
            }
            match self.directory.len_of(&file)? {
                Some(len) => {
                    if len != u64::from(database.pages) * u64::from(self.complete.page_size) {
                        let path = self.directory.path_of(&file);
                        return Err(Error::damaged(
                            &path,
                            "its length differs from the length written",
                        ));
                    }
                    moves.push(file.clone());
                }
                // Moved before a crash.
                None => {
                    if databases.open(&file, false)?.is_none() {
                        let path = self.directory.path_of(&file);
                        return Err(Error::damaged(&path, "it is gone"));
                    }
                }
            }
            wanted.insert(file);
        }
        // Repeat all removals, because a crash may have persisted any subset of them.
        remove_others(databases, &wanted)?;
        for file in &moves {
            self.directory.move_to(databases, file)?;
        }
        Ok(())
    }

    fn write_changes(&self, databases: &Directory) -> Result<(), Error> {
        let open = |file: &str, database| {
            ChangedPages::open(&self.directory, file, self.complete.page_size, database)
        };
        let mut changes = Vec::new();
        let mut wanted = HashSet::new();
        for database in &self.complete.databases {
            let file = naming::file_name(&database.name)?;
            // Opened again below: there may be more databases than file descriptors.
            open(&file, database)?.check()?;
            wanted.insert(format!("{file}{CHECKSUMS_SUFFIX}"));
            wanted.insert(file.clone());
            changes.push((file, database));
        }
        remove_others(databases, &wanted)?;
        for batch in changes.chunks(databases.concurrency()) {
            let written = databases.in_parallel(batch.iter().collect(), |(file, database)| {
                open(file, database)?.write_to(&self.directory, databases, file)
            });
            written.into_iter().collect::<Result<(), Error>>()?;
        }
        Ok(())
    }

    /// Removes the commit record and the staging directory after the snapshot was installed.
    ///
    /// # Errors
    /// Returns [`Error::NotApplied`] if the snapshot was not applied. Returns [`Error::Io`] if a removal fails; the
    /// next start then finds either the commit record or leftovers to [`discard`].
    pub fn clear(&self) -> Result<(), Error> {
        if !self.is_applied.load(Ordering::Acquire) {
            let path = self.directory.path().display().to_string();
            return Err(Error::NotApplied { path });
        }
        self.directory.remove(COMPLETE)?;
        self.directory.sync()?;
        self.directory.remove_all()
    }
}

/// Removes all database files and their sidecar files, except those in `wanted`.
fn remove_others(databases: &Directory, wanted: &HashSet<String>) -> Result<(), Error> {
    for file in databases.names()? {
        let beside = SIDECAR_SUFFIXES
            .iter()
            .find_map(|suffix| file.strip_suffix(suffix));
        let is_database = naming::database_name(beside.unwrap_or(&file)).is_some();
        if is_database && !wanted.contains(&file) {
            databases.remove(&file)?;
        }
    }
    Ok(())
}
