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
//!
//! A staged file and the live file of its database may have different [numbers](crate::FileNames). The live name stays,
//! so that a database never has two live files.

use std::collections::{HashMap, HashSet};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use super::format::{Database, MAX_DATABASES};
use super::staging::{ChangedPages, PAGES_SUFFIX};
use crate::bytes::{self, Reader};
use crate::checksums::CHECKSUMS_SUFFIX;
use crate::directory::Directory;
use crate::error::{Error, check_limit, check_version};
use crate::format::is_page_size;
use crate::naming::{self, FileNames};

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
        let what = "snapshot metadata size in bytes";
        check_limit(what, self.meta.len() as u64, MAX_META_BYTES as u64)?;
        let meta_len = u32::try_from(self.meta.len()).unwrap_or(u32::MAX);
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
        Ok(bytes::with_checksum(bytes))
    }

    fn decode(path: &Path, bytes: &[u8]) -> Result<Complete, Error> {
        let damaged = |reason| Error::damaged(path, reason);
        let cut_off = || Error::damaged(path, "it is truncated");
        let mut reader = Reader::new(bytes);
        let version = bytes::version(&mut reader, MAGIC)
            .ok_or_else(|| damaged("its magic number is wrong"))?;
        check_version(path, version, VERSION)?;
        let (covered, checksum) = bytes.split_last_chunk().ok_or_else(cut_off)?;
        if version < BARE_VERSION || u32::from_le_bytes(*checksum) != crc32fast::hash(covered) {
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
    let Some(file) = directory.open(COMPLETE)? else {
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
    if directory.open(COMPLETE)?.is_some() {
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

    /// Replaces all databases in `databases_dir` with those of the snapshot. On another file system, they are
    /// copied.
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
        let entries = self.directory.names()?;
        let (files, checksums) = (staged(&entries, ""), staged(&entries, CHECKSUMS_SUFFIX));
        let live = FileNames::list(databases)?;
        for database in &self.complete.databases {
            let Some(file) = files.get(&database.name) else {
                // Moved before a crash.
                let file = live.peek(&database.name)?;
                if databases.open(&file)?.is_none() {
                    return Err(Error::damaged(&self.directory.path_of(&file), "it is gone"));
                }
                continue;
            };
            let len = u64::from(database.pages) * u64::from(self.complete.page_size);
            if self.directory.len_of(file)? != Some(len) {
                return Err(Error::damaged(
                    &self.directory.path_of(file),
                    "its length differs from the length written",
                ));
            }
        }
        let targets = self.remove_others(databases, &live, self.complete.has_checksums)?;
        for (database, target) in self.complete.databases.iter().zip(targets) {
            // Move the checksums first. If only one of the two files has moved, a crash interrupted an earlier attempt.
            for (staged, suffix) in [(&checksums, CHECKSUMS_SUFFIX), (&files, "")] {
                if let Some(file) = staged.get(&database.name) {
                    let (from, to) = (format!("{file}{suffix}"), format!("{target}{suffix}"));
                    self.directory.move_to(&from, databases, &to)?;
                }
            }
        }
        Ok(())
    }

    fn write_changes(&self, databases: &Directory) -> Result<(), Error> {
        let entries = self.directory.names()?;
        let files = staged(&entries, PAGES_SUFFIX);
        let open = |file, database| {
            ChangedPages::open(&self.directory, file, self.complete.page_size, database)
        };
        let mut sources = Vec::new();
        for database in &self.complete.databases {
            let Some(&file) = files.get(&database.name) else {
                let file = naming::file_name(&database.name)? + PAGES_SUFFIX;
                return Err(Error::damaged(&self.directory.path_of(&file), "it is gone"));
            };
            // Opened again below: there may be more databases than file descriptors.
            open(file, database)?.check()?;
            sources.push((file, database));
        }
        let targets = self.remove_others(databases, &FileNames::list(databases)?, true)?;
        let changes: Vec<_> = sources.into_iter().zip(&targets).collect();
        for batch in changes.chunks(databases.concurrency()) {
            let written = databases.in_parallel(batch.to_vec(), |((file, database), target)| {
                open(file, database)?.write_to(&self.directory, databases, target)
            });
            written.into_iter().collect::<Result<(), Error>>()?;
        }
        Ok(())
    }

    /// Removes the `live` databases that the snapshot lacks, and all sidecar files except, optionally, the checksums of
    /// the others. Returns the live file name for each database of the snapshot.
    fn remove_others(
        &self,
        databases: &Directory,
        live: &FileNames,
        keeps_checksums: bool,
    ) -> Result<Vec<String>, Error> {
        let names = || self.databases().map(|(name, _)| name);
        let kept: HashSet<&str> = names().filter_map(|name| live.get(name)).collect();
        // Repeat all removals, because a crash may have persisted any subset of them.
        for entry in databases.names()? {
            let is_unwanted = match naming::sidecar_owner(&entry) {
                Some((_, file)) => {
                    !(keeps_checksums && entry.ends_with(CHECKSUMS_SUFFIX) && kept.contains(file))
                }
                None => naming::database_name(&entry).is_some() && !kept.contains(entry.as_str()),
            };
            if is_unwanted {
                databases.remove(&entry)?;
            }
        }
        // A name may be reused in another case only when its removal is durable.
        databases.sync()?;
        let mut remaining = FileNames::list(databases)?;
        names().map(|name| remaining.assign(name)).collect()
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

/// Maps each database that has an entry ending in `suffix` to the name of that entry without the suffix.
fn staged<'a>(entries: &'a [String], suffix: &str) -> HashMap<String, &'a str> {
    let files = entries
        .iter()
        .filter_map(|entry| entry.strip_suffix(suffix));
    files
        .filter_map(|file| Some((naming::database_name(file)?, file)))
        .collect()
}
