//! The state of a database: a checksum of its whole content, which is equal on all nodes.
//!
//! It is the sum of a hash of each [page checksum](crate::checksums). It can therefore be measured from the checksum
//! file, which is 320 times smaller than a database with 4 KiB pages, and a transaction updates it by its own pages
//! alone. `FORMATS.md` has the formula.

mod tracker;

use std::collections::{BTreeMap, BTreeSet};
use std::io;

pub use ferrolite_wal::frames::{DatabaseState, Transition};

pub use self::tracker::StateTracker;
use crate::blank::blank_page;
use crate::checksums::{ChecksumReader, page_checksum};
use crate::directory::{Directory, is_corrupt_block};
use crate::error::Error;
use crate::format::RawHeader;
use crate::page_file::PageFile;

/// The number of pages that [`check_newest_pages`] reads from an intact file.
const SAMPLE_PAGES: usize = 8;

/// Returns the page that holds the bytes on which SQLite takes locks. It is never written, so it can hold anything.
fn lock_page(page_size: u32) -> u32 {
    (1 << 30) / page_size.max(1) + 1
}

/// Returns a page's share of the checksum. The hash is not linear, unlike a CRC, so changes do not cancel out.
fn share(page_size: u32, page_no: u32, sum: u32) -> u64 {
    if page_no == lock_page(page_size) {
        return 0;
    }
    let mut hash = u64::from(page_no) << 32 | u64::from(sum);
    hash = (hash ^ hash >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    hash = (hash ^ hash >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    hash ^ hash >> 31
}

/// Returns the state with this size and sum of shares. The blank page alone is no database.
fn state(page_size: u32, pages: u32, checksum: u64) -> DatabaseState {
    let blank = || share(page_size, 1, page_checksum(1, &blank_page(page_size)));
    match pages == 1 && checksum == blank() {
        true => DatabaseState::EMPTY,
        false => DatabaseState { pages, checksum },
    }
}

/// Returns the size of a database with this first page, in a file of `in_file` pages. A file can be longer.
fn declared_pages(first_page: &[u8], in_file: u32) -> u32 {
    match RawHeader::new(first_page).database_pages() {
        0 => in_file,
        declared => declared.min(in_file),
    }
}

/// Computes the checksum of a page that has no recorded one. Bytes beyond the end of the file are zeros.
fn computed_checksum(
    page_size: u32,
    page_no: u32,
    read_at: impl FnOnce(u64, &mut [u8]) -> io::Result<usize>,
) -> io::Result<u32> {
    let mut page = vec![0; page_size as usize];
    if page_no != lock_page(page_size) {
        read_at(u64::from(page_no - 1) * u64::from(page_size), &mut page)?;
    }
    Ok(page_checksum(page_no, &page))
}

/// Computes the state of a database from its pages, which arrive in order.
#[derive(Debug, Clone, Copy, Default)]
pub struct StateHasher {
    page_size: u32,
    declared: u32,
    pages: u32,
    checksum: u64,
}

impl StateHasher {
    /// Adds the next page.
    pub fn push(&mut self, page: &[u8]) {
        if self.pages == 0 {
            self.page_size = u32::try_from(page.len()).unwrap_or(u32::MAX);
            self.declared = declared_pages(page, u32::MAX);
        }
        if self.pages < self.declared {
            self.pages += 1;
            let share = share(self.page_size, self.pages, page_checksum(self.pages, page));
            self.checksum = self.checksum.wrapping_add(share);
        }
    }

    /// Returns the transition of a transaction that replaces a database with these pages.
    #[must_use]
    pub fn replacement(&self) -> Transition {
        let to = state(self.page_size, self.pages, self.checksum);
        Transition { from: None, to }
    }
}

/// Returns whether a checked file ends before one of its first `pages` pages that was written.
///
/// # Errors
/// Returns [`Error::Io`] if the checksums cannot be read.
pub fn is_truncated(file: &PageFile, pages: u32) -> Result<bool, Error> {
    let in_file = file.pages()?;
    Ok(in_file < pages && in_file < file.known_pages()?)
}

/// Checks that a file belongs to its checksums, by reading the few pages that were written last. Returns how many of
/// them differ. If any does, all pages are read, so that [`PageFile::corrupt_pages`] lists those to repair.
///
/// # Errors
/// Returns [`Error::Io`] if reading fails.
pub fn check_newest_pages(file: &PageFile) -> Result<usize, Error> {
    let differs = |page_no| match file.read_page(page_no) {
        Err(error) if error.is_corrupt_page() => Ok(1),
        read => read.map(|_| 0),
    };
    let (pages, mut newest) = (file.pages()?, BTreeSet::new());
    for page_no in 1..=pages {
        newest.extend(file.page_checksum(page_no)?.map(|it| (it.index, page_no)));
        if newest.len() > SAMPLE_PAGES {
            newest.pop_first();
        }
    }
    let sampled = newest.into_iter().map(|(_, page_no)| differs(page_no));
    let differing = sampled.sum::<Result<usize, Error>>()?;
    if differing > 0 {
        (1..=pages).try_for_each(|page_no| differs(page_no).map(drop))?;
    }
    Ok(differing)
}

/// Measures the first `pages` pages of the file `name`, which need not exist, without modifying anything. `replayed`
/// has the CRC-32 of each page that the replay of an interrupted checkpoint will write.
///
/// # Errors
/// Returns [`Error::Io`] if reading fails.
pub fn measure_offline(
    directory: &Directory,
    name: &str,
    page_size: u32,
    pages: u32,
    replayed: &BTreeMap<u32, u32>,
) -> Result<DatabaseState, Error> {
    let file = directory.open(name)?;
    let mut checksums = ChecksumReader::open(directory, name)?.filter(|_| file.is_some());
    let read_at = |pos, page: &mut [u8]| match file.as_ref().map(|it| it.read_at(pos, page)) {
        Some(Err(error)) if !is_corrupt_block(&error) => Err(error),
        _ => Ok(0),
    };
    let mut checksum = 0_u64;
    for page_no in 1..=pages {
        let recorded = checksums.as_mut().map(|it| it.get(page_no)).transpose()?;
        let sum = match (replayed.get(&page_no), recorded) {
            (Some(&crc), _) => {
                let mut hasher = crc32fast::Hasher::new();
                hasher.update(&page_no.to_le_bytes());
                hasher.combine(&crc32fast::Hasher::new_with_initial_len(
                    crc,
                    page_size.into(),
                ));
                hasher.finalize()
            }
            (None, Some(Ok(Some(recorded)))) => recorded.sum,
            (None, _) => computed_checksum(page_size, page_no, read_at)
                .map_err(|error| Error::io("read", &directory.path_of(name), error))?,
        };
        checksum = checksum.wrapping_add(share(page_size, page_no, sum));
    }
    Ok(state(page_size, pages, checksum))
}
