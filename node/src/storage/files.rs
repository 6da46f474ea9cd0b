//! The cache of open database files, of which only a bounded number are open.
//!
//! A database costs two descriptors, for its file and its checksums, and a node may have thousands of databases. A file
//! is therefore open while it is in use, and a [bounded number](Capacity::unused_files) of others stay open for the
//! next use. A file with a failure or a corrupt page stays open, because closing it would lose that information.
//!
//! Redo can write more files than may be open. Those are closed without a sync, and reopened for [`Files::sync`]. The
//! system may forget a failed write-back of a closed file, so the written pages are verified when the file is reopened.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Bound;
use std::sync::Arc;

use ferrolite_pager::cache::PageCache;
use ferrolite_pager::{CheckpointMark, Directory, Error, FileNames, PageFile};
use parking_lot::{MappedMutexGuard, Mutex, MutexGuard};

use crate::storage::capacity::Capacity;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Files {
    directory: Directory,
    page_size: u32,
    mark: Arc<CheckpointMark>,
    capacity: Capacity,
    pub(crate) pages: Arc<PageCache>,
    state: Mutex<State>,
    /// The file names, once the directory has been listed. Locked after `state`, and while files are created or removed.
    file_names: Mutex<Option<FileNames>>,
}

#[derive(Debug, Default)]
struct State {
    open: BTreeMap<String, Arc<PageFile>>,
    closed: BTreeSet<String>,
    unsynced: BTreeMap<String, Unsynced>,
    /// Whether the directory may have entries that are not durable.
    has_new_names: bool,
}

/// What redo wrote to a file since its last sync.
#[derive(Debug, Default)]
struct Unsynced {
    pages: PageSet,
    /// The [digest](Self::digest) at the time when the file was closed.
    closed_with: Option<u32>,
}

/// A set of page numbers, as a bitmap for each 64 consecutive pages.
#[derive(Debug, Default)]
struct PageSet(BTreeMap<u32, u64>);

impl PageSet {
    fn extend(&mut self, pages: impl IntoIterator<Item = u32>) {
        for page_no in pages {
            *self.0.entry(page_no / u64::BITS).or_default() |= 1 << (page_no % u64::BITS);
        }
    }

    /// The numbers, ascending.
    fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        self.0.iter().flat_map(|(&nth, &word)| {
            let bits = (0..u64::BITS).filter(move |bit| word & (1 << bit) != 0);
            bits.map(move |bit| nth * u64::BITS + bit)
        })
    }
}

impl Files {
    /// Creates an empty cache.
    pub(crate) fn new(
        directory: Directory,
        page_size: u32,
        mark: Arc<CheckpointMark>,
        capacity: Capacity,
        pages: Arc<PageCache>,
    ) -> Self {
        Self {
            directory,
            page_size,
            mark,
            capacity,
            pages,
            state: Mutex::default(),
            file_names: Mutex::default(),
        }
    }

    fn file_names(&self) -> Result<MappedMutexGuard<'_, FileNames>, Error> {
        let mut names = self.file_names.lock();
        if names.is_none() {
            *names = Some(FileNames::list(&self.directory)?);
        }
        Ok(MutexGuard::map(names, Option::get_or_insert_default))
    }

    /// Returns the name that the file of the database `name` has, or would get now.
    pub(crate) fn file_name(&self, name: &str) -> Result<String, Error> {
        self.file_names()?.peek(name)
    }

    /// Calls `inspect` with the [file name](Self::file_name) of a database. No other database gets that name meanwhile.
    pub(crate) fn with_file_name<T>(
        &self,
        name: &str,
        inspect: impl FnOnce(&str) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let names = self.file_names()?;
        inspect(&names.peek(name)?)
    }

    /// Calls `replace`, which adds and removes files. No file is opened meanwhile.
    pub(crate) fn while_replacing<T>(&self, replace: impl FnOnce() -> T) -> T {
        let mut names = self.file_names.lock();
        *names = None;
        replace()
    }

    /// Returns the file of the database `name`, creating it if necessary. Its name is durable after the next
    /// [`sync`](Self::sync).
    pub(crate) fn get(&self, name: &str) -> Result<Arc<PageFile>, Error> {
        self.open(&mut self.state.lock(), name)
    }

    fn open(&self, state: &mut State, name: &str) -> Result<Arc<PageFile>, Error> {
        if let Some(file) = state.open.get(name) {
            return Ok(Arc::clone(file));
        }
        state.close_unused(self.capacity.unused_files());
        // Even if the file exists, the previous process may not have synced its name.
        state.has_new_names |= !state.closed.contains(name);
        let mut file_names = self.file_names()?;
        let file = PageFile::open_without_directory_sync(
            &self.directory,
            &file_names.assign(name)?,
            self.page_size,
            Arc::clone(&self.mark),
        )?;
        let file = Arc::new(file.with_cache(&self.pages));
        drop(file_names);
        if let Some(unsynced) = state.unsynced.get_mut(name) {
            unsynced.resume(&file)?;
        }
        state.closed.remove(name);
        state.open.insert(name.to_owned(), Arc::clone(&file));
        Ok(file)
    }

    /// Calls `write` to write these pages into the file of a database. They are durable after the next
    /// [`sync`](Self::sync).
    pub(crate) fn write(
        &self,
        name: &str,
        pages: impl IntoIterator<Item = u32>,
        write: impl FnOnce(&PageFile) -> io::Result<()>,
    ) -> Result<(), Error> {
        let file = self.get(name)?;
        let written = write(&file);
        let mut state = self.state.lock();
        let unsynced = state.unsynced.entry(name.to_owned()).or_default();
        written.map_err(|error| Error::io("write pages to", file.path(), error))?;
        unsynced.pages.extend(pages);
        Ok(())
    }

    /// Makes all [writes](Self::write) and all names durable, several files at a time. Returns false if `interrupted` ended it
    /// between two batches; the next call continues.
    pub(crate) fn sync(&self, interrupted: impl Fn() -> bool) -> Result<bool, Error> {
        while self.sync_batch()? {
            if interrupted() {
                return Ok(false);
            }
        }
        if std::mem::take(&mut self.state.lock().has_new_names) {
            let synced = self.directory.sync();
            synced.inspect_err(|_| self.state.lock().has_new_names = true)?;
        }
        Ok(true)
    }

    /// Syncs some files. Returns whether more are left.
    fn sync_batch(&self) -> Result<bool, Error> {
        let names: Vec<_> = {
            let state = self.state.lock();
            let names = state.unsynced.keys().take(self.capacity.unused_files());
            names.cloned().collect()
        };
        let files = names.iter().map(|name| self.get(name));
        let sync = |file: Arc<PageFile>| {
            file.sync()
                .map_err(|error| Error::io("sync", file.path(), error))
        };
        let files = files.collect::<Result<_, _>>()?;
        let synced = self.directory.in_parallel(files, sync);
        let mut state = self.state.lock();
        for (name, synced) in names.iter().zip(synced) {
            synced?;
            state.unsynced.remove(name);
        }
        Ok(!state.unsynced.is_empty())
    }

    /// Returns the file of a database if it is known.
    pub(crate) fn known(&self, name: &str) -> Result<Option<Arc<PageFile>>, Error> {
        let mut state = self.state.lock();
        if !state.open.contains_key(name) && !state.closed.contains(name) {
            return Ok(None);
        }
        self.open(&mut state, name).map(Some)
    }

    /// Returns the first database whose name sorts at or after `name`.
    pub(crate) fn first_from(&self, name: &str) -> Result<Option<(String, Arc<PageFile>)>, Error> {
        let mut state = self.state.lock();
        let from = (Bound::Included(name), Bound::Unbounded);
        let open = state.open.range::<str, _>(from).next();
        let closed = state.closed.range::<str, _>(from).next();
        let Some(first) = open.map(|(name, _)| name).into_iter().chain(closed).min() else {
            return Ok(None);
        };
        let first = first.clone();
        let file = self.open(&mut state, &first)?;
        Ok(Some((first, file)))
    }

    /// The names of all known databases.
    pub(crate) fn names(&self) -> Vec<String> {
        let state = self.state.lock();
        let open = state.open.keys().cloned();
        open.chain(state.closed.iter().cloned()).collect()
    }

    /// The open files, which include all that have corrupt pages.
    pub(crate) fn all_open(&self) -> Vec<(String, Arc<PageFile>)> {
        let state = self.state.lock();
        let open = state.open.iter();
        open.map(|(name, file)| (name.clone(), Arc::clone(file)))
            .collect()
    }

    /// Removes the file of a database, durably. It need not exist.
    pub(crate) fn remove(&self, name: &str) -> Result<(), Error> {
        let mut state = self.state.lock();
        state.open.remove(name);
        state.closed.remove(name);
        state.unsynced.remove(name);
        self.file_names()?.remove(&self.directory, name)
    }

    /// Closes the files that are not in use, if they are many or their descriptors are needed.
    pub(crate) fn close_unused(&self, needs_descriptors: bool) {
        let limit = match needs_descriptors {
            true => 0,
            false => self.capacity.unused_files(),
        };
        self.state.lock().close_unused(limit);
    }

    /// Forgets all files, because they have been replaced.
    pub(crate) fn forget(&self) {
        *self.state.lock() = State::default();
    }
}

impl State {
    /// Closes unused files until fewer than `limit` are open, as far as possible.
    fn close_unused(&mut self, limit: usize) {
        // No file can come into use in the meantime, because that takes the lock.
        let is_unused = |file: &Arc<PageFile>| Arc::strong_count(file) == 1;
        let Self {
            open,
            closed,
            unsynced,
            ..
        } = self;
        // Files that redo has written are closed last, because they have to be reopened.
        for closes_unsynced in [false, true] {
            if open.values().filter(|file| is_unused(file)).count() < limit {
                return;
            }
            let closes = |name: &String, file: &mut Arc<PageFile>| {
                is_unused(file)
                    && match unsynced.get_mut(name) {
                        Some(unsynced) => closes_unsynced && unsynced.suspend(file),
                        // Rare: the first page of a new database, or checksums that the scrubber added. The mark does
                        // not cover them.
                        None if !file.is_clean() => {
                            closes_unsynced && file.is_healthy() && file.sync().is_ok()
                        }
                        None => true,
                    }
            };
            closed.extend(open.extract_if(.., closes).map(|(name, _)| name));
        }
    }
}

impl Unsynced {
    /// Prepares the file for being closed without a sync. Returns false if it must stay open; its sync reports the
    /// reason.
    fn suspend(&mut self, file: &PageFile) -> bool {
        if file.is_healthy() && file.flush().is_ok() {
            self.closed_with = self.digest(file).ok();
        }
        self.closed_with.is_some()
    }

    /// Verifies that the reopened file still has what was written. A loss is as final as a failed sync.
    fn resume(&mut self, file: &PageFile) -> Result<(), Error> {
        let Some(digest) = self.closed_with else {
            return Ok(());
        };
        let mut is_intact = self.digest(file)? == digest;
        let pages = file.pages()?;
        for page_no in self.pages.iter().take_while(|page_no| *page_no <= pages) {
            let sum = file.page_checksum(page_no)?;
            is_intact &= match file.read_page(page_no) {
                Err(error) if error.is_corrupt_page() => false,
                read => read?.sum == sum,
            };
        }
        if !is_intact {
            let lost = io::Error::other("the disk has lost pages that were written to it");
            return Err(Error::io("reopen", file.path(), lost));
        }
        file.resume_unsynced();
        self.closed_with = None;
        Ok(())
    }

    /// A checksum of the file's length and of the checksums of the written pages.
    fn digest(&self, file: &PageFile) -> Result<u32, Error> {
        let mut hasher = crc32fast::Hasher::new();
        hasher.update(&file.pages()?.to_le_bytes());
        for page_no in self.pages.iter() {
            if let Some(known) = file.page_checksum(page_no)? {
                hasher.update(&known.sum.to_le_bytes());
                hasher.update(&known.index.to_le_bytes());
            }
        }
        Ok(hasher.finalize())
    }
}

#[cfg(test)]
mod tests;
