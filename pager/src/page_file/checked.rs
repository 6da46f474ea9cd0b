//! Checksummed reads and writes of a database file.
//!
//! Two locks keep pages and checksums consistent. A writer holds `writing` while it changes a page and then its
//! checksum. Reads are optimistic: a reader reads the page, looks up the checksum under its own lock, and is done if
//! they match, as they nearly always do. A mismatch may be a race with a writer, so the reader retries while holding
//! `writing`, and that result is final.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;

use ferrolite_wal::backend::{BackendFile, Layout};
use parking_lot::{Mutex, MutexGuard, RwLock};

use super::PageFile;
use crate::bytes::copy_prefix;
use crate::cache::CacheScope;
use crate::checksums::{
    CHECKSUMS_SUFFIX, ChecksumFile, PageChecksum, UNKNOWN_INDEX, page_checksum,
};
use crate::corruption::CorruptPage;
use crate::directory::{Directory, is_corrupt_block};
use crate::error::Error;
use crate::format::is_page_size;
use crate::mark::CheckpointMark;

/// Maximum number of corrupt pages remembered per file. Others are detected again when they are read.
const MAX_CORRUPT_PAGES: usize = 1024;

#[derive(Debug)]
pub(super) struct Checked {
    page_size: u32,
    /// `None` during snapshot installation, when no checkpoint can be running.
    mark: Option<Arc<CheckpointMark>>,
    /// The mark's [install count](CheckpointMark::installs) when the file was opened.
    installs: u64,
    checksums: RwLock<ChecksumFile>,
    writing: Mutex<()>,
    corrupt_pages: Mutex<BTreeMap<u32, CorruptPage>>,
}

/// A page with its checksum.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct CheckedPage {
    /// The page content.
    pub bytes: Vec<u8>,
    /// The verified checksum and log index, or `None` if the page is unverified.
    pub sum: Option<PageChecksum>,
}

impl Checked {
    /// Opens a database file and its checksums. The flag is set if either file was created; the directory is then not
    /// yet synced.
    pub(super) fn open(
        directory: &Directory,
        name: &str,
        page_size: u32,
        mark: Option<Arc<CheckpointMark>>,
    ) -> Result<(PageFile, bool), Error> {
        if !is_page_size(page_size) {
            return Err(Error::refused("invalid SQLite page size"));
        }
        let checksums_name = format!("{name}{CHECKSUMS_SUFFIX}");
        let existing = directory.open_as(name, Layout::Pages(page_size))?;
        if existing.is_none() && directory.remove(&checksums_name)? {
            // These checksums belonged to an earlier database. Their removal must be durable before the new file
            // exists.
            directory.sync()?;
        }
        let is_new = directory.open(&checksums_name)?.is_none();
        let checksums = ChecksumFile::open(directory, &checksums_name, page_size, is_new)?;
        let file = match existing {
            Some(ref file) => Arc::clone(file),
            None => directory.create_as(name, Layout::Pages(page_size))?,
        };
        let checked = Checked {
            page_size,
            installs: mark.as_ref().map_or(0, |mark| mark.installs()),
            mark,
            checksums: RwLock::new(checksums),
            writing: Mutex::new(()),
            corrupt_pages: Mutex::default(),
        };
        let file = PageFile::new(directory, name, file, Some(checked));
        Ok((file, is_new || existing.is_none()))
    }

    pub(super) fn target(&self) -> u64 {
        self.mark.as_ref().map_or(0, |mark| mark.target())
    }

    /// Returns whether no snapshot has replaced this file.
    fn is_in_place(&self) -> bool {
        let mark = self.mark.as_ref();
        mark.is_none_or(|mark| mark.installs() == self.installs)
    }

    /// Returns whether the mark's target covers the entry `index`.
    fn is_begun(&self, index: u64) -> bool {
        self.mark.as_ref().is_none_or(|mark| index <= mark.target())
    }

    fn lookup(&self, page_no: u32) -> io::Result<Option<PageChecksum>> {
        let cached = self.checksums.read().cached(page_no);
        match cached {
            Some(entry) => Ok(entry),
            None => self.change(|checksums| checksums.get(page_no)),
        }
    }

    pub(super) fn change<T>(&self, change: impl FnOnce(&mut ChecksumFile) -> T) -> T {
        change(&mut self.checksums.write())
    }

    /// Returns the file offset of a page.
    fn position(&self, page_no: u32) -> u64 {
        u64::from(page_no.saturating_sub(1)) * u64::from(self.page_size)
    }

    /// Returns the pages that `len` bytes at offset `pos` touch. `len` must not be 0.
    fn pages(&self, pos: u64, len: usize) -> io::Result<RangeInclusive<u32>> {
        let page_size = u64::from(self.page_size);
        let last = pos.saturating_add(len as u64).saturating_sub(1) / page_size + 1;
        let last = u32::try_from(last).map_err(|_| {
            io::Error::new(
                io::ErrorKind::InvalidInput,
                "the page number exceeds SQLite's maximum",
            )
        })?;
        let first = u32::try_from(pos / page_size + 1).unwrap_or(last);
        Ok(first..=last)
    }

    /// Reads and verifies a page into the page-sized buffer `page`. Returns the number of bytes read and the checksum.
    fn read_page(
        &self,
        file: &PageFile,
        page_no: u32,
        page: &mut [u8],
    ) -> io::Result<(usize, Option<PageChecksum>)> {
        let position = self.position(page_no);
        if let Ok(read) = file.read_raw(position, page) {
            let entry = self.lookup(page_no)?;
            if matches_checksum(page_no, page, read, entry) {
                return Ok((read, entry));
            }
        }
        self.read_exclusive(file, page_no, page)
    }

    /// Like [`read_page`](Self::read_page), but excludes writers, so the result is final.
    fn read_exclusive(
        &self,
        file: &PageFile,
        page_no: u32,
        page: &mut [u8],
    ) -> io::Result<(usize, Option<PageChecksum>)> {
        let position = self.position(page_no);
        let _no_writer = self.writing.lock();
        // Rewriting a page that the disk cannot read makes the disk replace its sector, so such a page counts as corrupt.
        let read = file.read_unless_corrupt(position, page);
        let may_be_torn = read.is_ok();
        let read = read.ok().flatten();
        let entry = self.lookup(page_no)?;
        if let Some(read) = read.filter(|read| matches_checksum(page_no, page, *read, entry)) {
            self.corrupt_pages.lock().remove(&page_no);
            return Ok((read, entry));
        }
        if may_be_torn && self.mark.as_ref().is_some_and(|mark| mark.is_interrupted()) {
            if read.is_none() {
                page.fill(0);
            }
            return Ok((read.unwrap_or(page.len()), None));
        }
        let corrupt = CorruptPage {
            path: file.path.display().to_string(),
            page_no,
            index: entry.map_or(UNKNOWN_INDEX, |known| known.index),
            expected: entry.map_or(0, |known| known.sum),
            found: (read == Some(page.len())).then(|| page_checksum(page_no, page)),
        };
        let mut corrupt_pages = self.corrupt_pages.lock();
        if corrupt_pages.len() < MAX_CORRUPT_PAGES {
            corrupt_pages.insert(page_no, corrupt.clone());
        }
        Err(corrupt.into_io())
    }

    pub(super) fn read_cached(
        &self,
        file: &PageFile,
        cached: &CacheScope,
        pos: u64,
        buf: &mut [u8],
    ) -> io::Result<usize> {
        let page_no = u32::try_from(pos / u64::from(self.page_size) + 1).unwrap_or(0);
        if page_no == 0 || self.position(page_no) != pos || buf.len() != self.page_size as usize {
            return self.read_at(file, pos, buf);
        }
        let mut len = buf.len();
        let is_verified = cached.read(page_no, (0, 0), buf, |page| {
            let (read, sum) = self.read_page(file, page_no, page)?;
            len = read;
            Ok(sum.is_some())
        })?;
        Ok(if is_verified { buf.len() } else { len })
    }

    pub(super) fn read_at(&self, file: &PageFile, pos: u64, buf: &mut [u8]) -> io::Result<usize> {
        if buf.is_empty() {
            return Ok(0);
        }
        let page_bytes = self.page_size as usize;
        let Ok(pages) = self.pages(pos, buf.len()) else {
            return Ok(0); // The offset is beyond the end of any file.
        };
        if pos.is_multiple_of(self.page_size.into())
            && buf.len().is_multiple_of(page_bytes)
            && let Ok(total) = file.read_raw(pos, buf)
        {
            let mut done = 0;
            for (page_no, page) in pages.zip(buf.chunks_exact_mut(page_bytes)) {
                let mut read = total.saturating_sub(done).min(page_bytes);
                if !matches_checksum(page_no, page, read, self.lookup(page_no)?) {
                    (read, _) = self.read_exclusive(file, page_no, page)?;
                }
                done += read;
                if read < page_bytes {
                    break;
                }
            }
            return Ok(done);
        }
        let mut page = vec![0; page_bytes];
        let mut done = 0;
        for page_no in pages {
            let (read, _) = self.read_page(file, page_no, &mut page)?;
            // The offset in this page. It is 0 except in the first page.
            let skip = (pos + done as u64).saturating_sub(self.position(page_no));
            let skip = usize::try_from(skip).unwrap_or(page_bytes);
            let there = page.get(skip..read).unwrap_or_default();
            done += copy_prefix(there, buf.get_mut(done..).unwrap_or_default());
            if read < page_bytes {
                break;
            }
        }
        Ok(done)
    }

    pub(super) fn write_at(
        &self,
        file: &PageFile,
        pos: u64,
        buf: &[u8],
        index: u64,
    ) -> io::Result<()> {
        debug_assert!(
            self.is_begun(index),
            "{}: pages of entry {index} are written before the mark says so",
            file.path.display()
        );
        self.write_locked(file, pos, buf, index, &self.writing.lock())
    }

    /// Like [`write_at`](Self::write_at), for a caller that holds the `writing` lock.
    fn write_locked(
        &self,
        file: &PageFile,
        pos: u64,
        buf: &[u8],
        index: u64,
        _writing: &MutexGuard<'_, ()>,
    ) -> io::Result<()> {
        debug_assert!(
            self.is_in_place(),
            "{}: written to after a snapshot has replaced it",
            file.path.display()
        );
        file.check()?;
        if buf.is_empty() {
            return Ok(());
        }
        let pages = self.pages(pos, buf.len())?;
        let written = file.write_raw(pos, buf);
        let end = pos + buf.len() as u64;
        for page_no in pages {
            let begin = self.position(page_no);
            let whole = begin
                .checked_sub(pos)
                .and_then(|skip| usize::try_from(skip).ok())
                .filter(|_| begin + u64::from(self.page_size) <= end)
                .and_then(|skip| buf.get(skip..skip + self.page_size as usize));
            // After a failed write, the content of the page is unknown.
            let sum = match (&written, whole) {
                (Err(_), _) => None,
                (Ok(()), Some(page)) => Some(page_checksum(page_no, page)),
                (Ok(()), None) => self.checksum_on_disk(file, page_no)?,
            };
            let entry = sum.map(|sum| PageChecksum {
                sum,
                index,
                adopted: false,
            });
            file.latch(
                "record a page checksum for",
                self.change(|checksums| checksums.set(page_no, entry)),
            )?;
            self.corrupt_pages.lock().remove(&page_no);
        }
        written
    }

    /// Computes the checksum of a page as it is in the file. Returns `None` if the page is incomplete or unreadable.
    fn checksum_on_disk(&self, file: &PageFile, page_no: u32) -> io::Result<Option<u32>> {
        let mut page = vec![0; self.page_size as usize];
        let read = file.read_unless_corrupt(self.position(page_no), &mut page)?;
        Ok((read == Some(page.len())).then(|| page_checksum(page_no, &page)))
    }

    pub(super) fn truncate(&self, file: &PageFile, len: u64) -> io::Result<()> {
        let _writing = self.writing.lock();
        file.truncate_raw(len)?;
        let pages = u32::try_from(len / u64::from(self.page_size)).unwrap_or(u32::MAX);
        self.forget_after(file, pages)
    }

    /// Removes the checksums after the first `pages` pages, where the file ends.
    pub(super) fn cut(&self, file: &PageFile, pages: u32) -> io::Result<()> {
        let _writing = self.writing.lock();
        self.forget_after(file, pages)
    }

    fn forget_after(&self, file: &PageFile, pages: u32) -> io::Result<()> {
        file.check()?;
        file.latch(
            "discard checksums of",
            self.change(|checksums| checksums.cut(pages)),
        )?;
        self.corrupt_pages
            .lock()
            .retain(|page_no, _| *page_no <= pages);
        Ok(())
    }

    pub(super) fn is_clean(&self) -> bool {
        self.corrupt_pages.lock().is_empty() && self.change(|checksums| checksums.is_clean())
    }

    /// Writes the checksums, and returns their file if it needs a sync.
    pub(super) fn flush(&self) -> io::Result<Option<Arc<dyn BackendFile>>> {
        self.change(|checksums| checksums.flush().map(|()| checksums.take_unsynced()))
    }
}

/// Returns whether a page matches its entry, if it has one. Only `read` bytes of the page are in the file.
fn matches_checksum(page_no: u32, page: &[u8], read: usize, entry: Option<PageChecksum>) -> bool {
    entry.is_none_or(|known| read == page.len() && page_checksum(page_no, page) == known.sum)
}

impl PageFile {
    /// Returns the page size of a checked file.
    #[must_use]
    pub fn page_size(&self) -> Option<u32> {
        self.checked.as_ref().map(|checked| checked.page_size)
    }

    /// Returns `None` if the file's layer has found one of the pages corrupt.
    fn read_unless_corrupt(&self, pos: u64, buf: &mut [u8]) -> io::Result<Option<usize>> {
        match self.read_raw(pos, buf) {
            Err(error) if is_corrupt_block(&error) => Ok(None),
            read => read.map(Some),
        }
    }

    fn checked(&self) -> Result<&Checked, Error> {
        self.checked
            .as_ref()
            .ok_or(Error::refused("the file was opened without checksums"))
    }

    /// Returns the number of whole pages in a checked file.
    ///
    /// # Errors
    /// Returns [`Error::Io`] if the length cannot be read, and [`Error::Refused`] if the file is unchecked.
    pub fn pages(&self) -> Result<u32, Error> {
        let page_size = u64::from(self.checked()?.page_size);
        let len = self.len().map_err(|e| self.wrap_error("measure", e))?;
        Ok(u32::try_from(len / page_size).unwrap_or(u32::MAX))
    }

    /// Returns the last page that has a checksum. A file that ends before this page has lost data.
    pub(crate) fn known_pages(&self) -> Result<u32, Error> {
        self.checked()?
            .change(ChecksumFile::known_pages)
            .map_err(|e| self.wrap_error("read the checksums of", e))
    }

    /// Reads a page of a checked file, with its checksum and log index.
    ///
    /// # Errors
    /// Returns [`Error::Rot`] if the page fails its checksum, [`Error::Refused`] if there is no such page or the file
    /// is unchecked, and [`Error::Io`] if reading fails.
    pub fn read_page(&self, page_no: u32) -> Result<CheckedPage, Error> {
        let checked = self.checked()?;
        let none = Error::refused("the database has no such page");
        if page_no == 0 {
            return Err(none);
        }
        let mut bytes = vec![0; checked.page_size as usize];
        let found = checked.read_page(self, page_no, &mut bytes);
        let (read, sum) = found.map_err(|e| self.wrap_error("read", e))?;
        if read < bytes.len() {
            return Err(none);
        }
        Ok(CheckedPage { bytes, sum })
    }

    /// Returns the recorded checksum and log index of a page, if any, without reading the page.
    ///
    /// # Errors
    /// Returns [`Error::Io`] if the checksums cannot be read, and [`Error::Refused`] if the file is unchecked.
    pub fn page_checksum(&self, page_no: u32) -> Result<Option<PageChecksum>, Error> {
        self.checked()?
            .lookup(page_no)
            .map_err(|e| self.wrap_error("read the checksums of", e))
    }

    /// Returns the pages that reads found corrupt since the file was opened, except those that were rewritten since.
    #[must_use]
    pub fn corrupt_pages(&self) -> Vec<CorruptPage> {
        self.checked
            .as_ref()
            .map(|checked| checked.corrupt_pages.lock().values().cloned().collect())
            .unwrap_or_default()
    }

    /// Reads one of the [corrupt pages](Self::corrupt_pages) again, and forgets it if it is intact: a read error may be temporary.
    /// Returns whether it is still corrupt.
    #[must_use]
    pub fn is_still_corrupt(&self, page_no: u32) -> bool {
        self.checked.as_ref().is_some_and(|checked| {
            drop(checked.read_exclusive(self, page_no, &mut vec![0; checked.page_size as usize]));
            checked.corrupt_pages.lock().contains_key(&page_no)
        })
    }

    /// Records the checksum of an unverified page from its current content, with the mark's target as its log index.
    /// Returns whether it recorded one. The record becomes durable with the next [`sync`](PageFile::sync).
    ///
    /// # Errors
    /// Returns [`Error::Io`] if reading or writing fails, and [`Error::Refused`] if the file is unchecked.
    pub fn adopt(&self, page_no: u32) -> Result<bool, Error> {
        let checked = self.checked()?;
        let _writing = checked.writing.lock();
        if page_no == 0 || self.page_checksum(page_no)?.is_some() {
            return Ok(false);
        }
        let sum = checked
            .checksum_on_disk(self, page_no)
            .map_err(|e| self.wrap_error("read", e))?;
        let Some(sum) = sum else {
            return Ok(false);
        };
        let entry = PageChecksum {
            sum,
            index: checked.target(),
            adopted: true,
        };
        let noted = checked.change(|checksums| checksums.set(page_no, Some(entry)));
        self.latch("record a page checksum for", noted)
            .map_err(|e| self.wrap_error("adopt a page of", e))?;
        Ok(true)
    }

    /// Durably restores a corrupt page with content from another node or from the log. `index` is the log index that
    /// the source has for that content.
    ///
    /// Only content that matches the recorded checksum is accepted. A newer version is not needed: its entry is or will
    /// be in the log, and the next checkpoint rewrites the page. Nor could the log index identify a newer version,
    /// because it is only an upper bound.
    ///
    /// # Errors
    /// Returns [`Error::OtherPage`] if the content does not match, [`Error::Refused`] if the page has no checksum, and
    /// [`Error::Io`] if writing fails.
    pub fn repair(&self, page_no: u32, bytes: &[u8], index: u64) -> Result<(), Error> {
        let checked = self.checked()?;
        // Lock before the comparison, so that the repair cannot undo a concurrent checkpoint's write.
        let writing = checked.writing.lock();
        let Some(known) = self.page_checksum(page_no)? else {
            return Err(Error::refused("the page has no recorded checksum"));
        };
        let is_it = |known: PageChecksum| {
            bytes.len() == checked.page_size as usize && page_checksum(page_no, bytes) == known.sum
        };
        if !is_it(known) {
            return Err(Error::OtherPage {
                path: self.path.display().to_string(),
                page_no,
                known: known.index,
                given: index,
            });
        }
        let position = checked.position(page_no);
        let written = checked.write_locked(self, position, bytes, known.index, &writing);
        drop(writing);
        written
            .and_then(|()| self.sync())
            .map_err(|e| self.wrap_error("repair", e))
    }

    /// Returns the sorted ranges of pages that an entry after `base` may have written: pages with a greater log index,
    /// and pages without a checksum.
    ///
    /// # Errors
    /// Returns [`Error::Io`] if the checksums cannot be read, and [`Error::Refused`] if the file is unchecked.
    pub fn changed_since(&self, base: u64) -> Result<Vec<RangeInclusive<u32>>, Error> {
        let mut ranges: Vec<RangeInclusive<u32>> = Vec::new();
        for page_no in 1..=self.pages()? {
            if self
                .page_checksum(page_no)?
                .is_some_and(|known| known.index <= base)
            {
                continue;
            }
            match ranges.last_mut() {
                Some(range) if *range.end() + 1 == page_no => *range = *range.start()..=page_no,
                _ => ranges.push(page_no..=page_no),
            }
        }
        Ok(ranges)
    }

    /// Returns the offsets of the checksum file's sectors that were found corrupt since the file was opened. Their
    /// pages become unverified; no data is lost.
    #[must_use]
    pub fn damaged_checksum_sectors(&self) -> Vec<u64> {
        self.checked
            .as_ref()
            .map(|checked| checked.change(|checksums| checksums.damaged_sectors()))
            .unwrap_or_default()
    }

    /// Fills `run` with consecutive pages of `page_bytes` each, starting at `first`, and passes each to `visit` with
    /// its log index. The index is that of the last entry that wrote the page or a later one, or [`UNKNOWN_INDEX`] in
    /// an unchecked file. Bytes beyond the end of the file read as zeros.
    pub(crate) fn read_for_snapshot(
        &self,
        first: u32,
        page_bytes: usize,
        run: &mut [u8],
        mut visit: impl FnMut(u32, u64, &[u8]),
    ) -> io::Result<()> {
        let position = u64::from(first.saturating_sub(1)) * page_bytes as u64;
        let mut read = match self.read_raw(position, run).ok() {
            Some(read) => read,
            // This finds the page, which is no error during the replay of a checkpoint.
            None => self.read_at(position, run)?,
        };
        run.get_mut(read..).unwrap_or_default().fill(0);
        for (page_no, page) in (first..).zip(run.chunks_exact_mut(page_bytes)) {
            let there = read.min(page_bytes);
            read -= there;
            let index = match &self.checked {
                None => UNKNOWN_INDEX,
                Some(checked) => {
                    let mut known = checked.lookup(page_no)?;
                    if !matches_checksum(page_no, page, there, known) {
                        page.fill(0);
                        known = checked.read_exclusive(self, page_no, page)?.1;
                    }
                    // The target is read after the page, so it is an upper bound for the page's writer.
                    known.map_or_else(|| checked.target(), |known| known.index)
                }
            };
            visit(page_no, index, page);
        }
        Ok(())
    }

    /// Writes a page of a snapshot with its log index.
    pub(crate) fn install_page(&self, page_no: u32, page: &[u8], index: u64) -> Result<(), Error> {
        let checked = self.checked()?;
        checked
            .write_at(self, checked.position(page_no), page, index)
            .map_err(|e| self.wrap_error("write", e))
    }

    pub(crate) fn wrap_error(&self, operation: &'static str, error: io::Error) -> Error {
        match CorruptPage::of(&error) {
            Some(corrupt) => Error::Rot(corrupt.clone()),
            None => Error::io(operation, &self.path, error),
        }
    }
}
