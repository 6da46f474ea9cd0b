//! The snapshot sender: reads live database files as a stream.

use std::collections::HashSet;
use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;

use super::format::{
    Database, MAX_DATABASES, PageRecord, STREAM_VERSION, StreamHeader, total_bytes,
};
use crate::checksums::UNKNOWN_INDEX;
use crate::error::{Error, check_limit};
use crate::format::is_page_size;
use crate::naming;
use crate::page_file::PageFile;

/// Maximum size of a chunk, regardless of the requested size.
const MAX_CHUNK_BYTES: usize = 16 << 20;
/// Size of one read of consecutive pages: large enough to need few system calls, and small enough to stay in the CPU
/// cache.
const RUN_BYTES: usize = 32 << 10;

/// Opens database files on demand, for a snapshot of more databases than can be open at once.
pub trait DatabaseFiles: std::fmt::Debug + Send + Sync {
    /// Opens the checked file of a database. Returns `None` if the database does not exist.
    ///
    /// # Errors
    /// Returns an error if the file cannot be opened.
    fn open(&self, database: &str) -> Result<Option<Arc<PageFile>>, Error>;
}

/// A snapshot stream of a set of databases. See the [module documentation](super).
///
/// The source keeps only the ranges of pages to send in memory. It holds the files open unless it opens them
/// [on demand](Self::on_demand). It can be read in any order and from any thread.
#[derive(Debug)]
pub struct SnapshotSource {
    header: StreamHeader,
    /// In stream order.
    databases: Vec<Part>,
    /// Opens the files that are not held open.
    files: Option<Arc<dyn DatabaseFiles>>,
}

/// A database and its position in the stream.
#[derive(Debug)]
struct Part {
    database: Database,
    file: Option<Arc<PageFile>>,
    /// The ranges of pages to send, each with the number of pages sent before it.
    ranges: Vec<(u32, RangeInclusive<u32>)>,
    /// The offset of the database's record.
    record_at: u64,
    /// The offset of its first page record.
    pages_at: u64,
}

impl Part {
    /// Selects the sorted `ranges` of a database with `pages` pages. The offsets are assigned later.
    fn new(
        name: String,
        file: Option<Arc<PageFile>>,
        pages: u32,
        ranges: Vec<RangeInclusive<u32>>,
    ) -> Part {
        let mut records = 0;
        let count = |range: RangeInclusive<u32>| {
            let first = records;
            // Ranges of one file do not overlap.
            records += range.end() - range.start() + 1;
            (first, range)
        };
        let ranges = ranges.into_iter().map(count).collect();
        let database = Database {
            name,
            pages,
            records,
        };
        Part {
            database,
            file,
            ranges,
            record_at: 0,
            pages_at: 0,
        }
    }

    /// Returns the first page and the length of the run of consecutive pages that follows the first `before` sent
    /// pages.
    fn run_after(&self, before: u32) -> Option<(u32, u32)> {
        let range = self
            .ranges
            .partition_point(|(first, _)| *first <= before)
            .checked_sub(1)?;
        let (first, range) = self.ranges.get(range)?;
        let page_no = range.start().checked_add(before - first)?;
        let others = range.end().checked_sub(page_no)?;
        Some((page_no, others.saturating_add(1)))
    }
}

impl SnapshotSource {
    /// Creates a full snapshot. `databases` lists the name, file and page count of each database in stream order. The
    /// files may be unchecked.
    ///
    /// # Errors
    /// Returns [`Error::Refused`] for an invalid page size or a duplicate name, [`Error::Name`] for an invalid name,
    /// and [`Error::TooLarge`] for more than [`MAX_DATABASES`].
    pub fn new(
        databases: Vec<(String, Arc<PageFile>, u32)>,
        page_size: u32,
    ) -> Result<SnapshotSource, Error> {
        let parts = databases.into_iter().map(|(name, file, pages)| {
            let ranges = if pages == 0 { vec![] } else { vec![1..=pages] };
            Part::new(name, Some(file), pages, ranges)
        });
        SnapshotSource::freeze(0, page_size, parts.collect())
    }

    /// Creates a snapshot of the pages that entries after `base` may have written, with their log indexes. If `base` is
    /// 0, the snapshot is full.
    ///
    /// The files must be checked and contain everything up to the snapshot's index, so determine that index before this
    /// call.
    ///
    /// # Errors
    /// Returns [`Error::Refused`] if a file is unchecked or has another page size, and [`Error::Io`] if its checksums
    /// cannot be read. See also [`new`](SnapshotSource::new).
    pub fn since(
        databases: Vec<(String, Arc<PageFile>)>,
        page_size: u32,
        base: u64,
    ) -> Result<SnapshotSource, Error> {
        let mut parts = Vec::with_capacity(databases.len());
        for (name, file) in databases {
            let (pages, ranges) = changed_pages(&file, page_size, base)?;
            parts.push(Part::new(name, Some(file), pages, ranges));
        }
        SnapshotSource::freeze(base, page_size, parts)
    }

    /// Like [`since`](SnapshotSource::since), but each file is open only while it is read.
    ///
    /// The pages of a database that is deleted in the meantime read as zeros, like those of a truncated file. The
    /// receiver replays the deletion from the log before it uses the files.
    ///
    /// # Errors
    /// Returns the errors of `files`. See also [`since`](SnapshotSource::since).
    pub fn on_demand(
        databases: Vec<String>,
        files: Arc<dyn DatabaseFiles>,
        page_size: u32,
        base: u64,
    ) -> Result<SnapshotSource, Error> {
        let mut parts = Vec::with_capacity(databases.len());
        for name in databases {
            if let Some(file) = files.open(&name)? {
                let (pages, ranges) = changed_pages(&file, page_size, base)?;
                parts.push(Part::new(name, None, pages, ranges));
            }
        }
        Ok(SnapshotSource {
            files: Some(files),
            ..SnapshotSource::freeze(base, page_size, parts)?
        })
    }

    fn freeze(
        base: u64,
        page_size: u32,
        mut databases: Vec<Part>,
    ) -> Result<SnapshotSource, Error> {
        if !is_page_size(page_size) {
            return Err(Error::refused("invalid SQLite page size"));
        }
        let what = "the number of databases in a snapshot";
        check_limit(what, databases.len() as u64, MAX_DATABASES.into())?;
        let list: Vec<_> = databases.iter().map(|part| part.database.clone()).collect();
        let mut names = HashSet::new();
        for Database { name, .. } in &list {
            naming::file_name(name)?;
            if !names.insert(name.as_str()) {
                return Err(Error::refused(
                    "two databases of a snapshot have the same name",
                ));
            }
        }
        let total = total_bytes(&list, STREAM_VERSION, page_size)
            .ok_or(Error::refused("the snapshot length overflows"))?;
        let header = StreamHeader {
            version: STREAM_VERSION,
            page_size,
            databases: u32::try_from(list.len()).unwrap_or(MAX_DATABASES),
            total,
            base,
        };
        let mut record_at = StreamHeader::bytes(STREAM_VERSION) as u64;
        let records = list
            .iter()
            .map(|database| database.record_bytes(STREAM_VERSION));
        let mut pages_at = record_at + records.sum::<u64>();
        for part in &mut databases {
            (part.record_at, part.pages_at) = (record_at, pages_at);
            record_at += part.database.record_bytes(STREAM_VERSION);
            pages_at += u64::from(part.database.records) * header.page_record_bytes();
        }
        Ok(SnapshotSource {
            header,
            databases,
            files: None,
        })
    }

    /// Returns the base index of an incremental snapshot, or 0 for a full one.
    #[must_use]
    pub fn base(&self) -> u64 {
        self.header.base
    }

    /// Returns the length of the stream in bytes, which is never 0.
    #[must_use]
    #[allow(clippy::len_without_is_empty)] // The stream always has a header.
    pub fn len(&self) -> u64 {
        self.header.total
    }

    /// Reads as many whole records from `offset` as fit into `max` bytes, but at least one unless `offset` is the end.
    /// The flag is set if the chunk ends the stream.
    ///
    /// Reading the same offset again may return newer page content. Pages beyond the end of a file that has shrunk read
    /// as zeros.
    ///
    /// # Errors
    /// Returns [`io::ErrorKind::InvalidInput`] if no record starts at `offset`, and otherwise the file's error.
    pub fn read(&self, offset: u64, max: usize) -> io::Result<(Vec<u8>, bool)> {
        let mut chunk = Vec::new();
        let done = self.read_into(offset, max, &mut chunk)?;
        Ok((chunk, done))
    }

    /// Like [`read`](SnapshotSource::read), but replaces the contents of `chunk`.
    ///
    /// # Errors
    /// See [`read`](SnapshotSource::read).
    pub fn read_into(&self, offset: u64, max: usize, chunk: &mut Vec<u8>) -> io::Result<bool> {
        chunk.clear();
        let max = max.min(MAX_CHUNK_BYTES);
        let mut at = offset;
        while at < self.header.total {
            let capacity = max.saturating_sub(chunk.len());
            let len = chunk.len();
            if at == 0 {
                chunk.extend_from_slice(&self.header.encode());
            } else if let Some((ordinal, part)) = self.record_at(at) {
                chunk.extend_from_slice(&part.database.encode(ordinal));
            } else {
                let (ordinal, part, before) = self.page_at(at).ok_or_else(|| {
                    io::Error::new(
                        io::ErrorKind::InvalidInput,
                        format!("no record of the snapshot begins at byte {at}"),
                    )
                })?;
                self.read_pages(ordinal, part, before, capacity, chunk)?;
            }
            if len > 0 && chunk.len() > max {
                chunk.truncate(len);
                break;
            }
            if chunk.len() == len {
                break;
            }
            at += (chunk.len() - len) as u64;
        }
        if at > self.header.total {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("byte {at} is past the end of the snapshot"),
            ));
        }
        Ok(at == self.header.total)
    }

    /// Returns the file of a database, or `None` if it was deleted after the snapshot began.
    fn file_of(&self, part: &Part) -> io::Result<Option<Arc<PageFile>>> {
        let Some(files) = &self.files else {
            return Ok(part.file.clone());
        };
        files.open(&part.database.name).map_err(|error| {
            let kind = if error.is_full() {
                io::ErrorKind::StorageFull
            } else {
                io::ErrorKind::Other
            };
            io::Error::new(kind, error)
        })
    }

    /// Returns the ordinal and the database whose record starts at `at`.
    fn record_at(&self, at: u64) -> Option<(u32, &Part)> {
        let ordinal = self
            .databases
            .binary_search_by_key(&at, |part| part.record_at)
            .ok()?;
        Some((u32::try_from(ordinal).ok()?, self.databases.get(ordinal)?))
    }

    /// Finds the page record at `at`. Returns its database's ordinal, the database, and the number of its preceding
    /// pages.
    fn page_at(&self, at: u64) -> Option<(u32, &Part, u32)> {
        // Databases without pages share their offset with the next one. The last of them has the pages.
        let ordinal = self
            .databases
            .partition_point(|part| part.pages_at <= at)
            .checked_sub(1)?;
        let part = self.databases.get(ordinal)?;
        let within = at.checked_sub(part.pages_at)?;
        let record = self.header.page_record_bytes();
        if within % record != 0 {
            return None;
        }
        let before = u32::try_from(within / record).ok()?;
        let before = Some(before).filter(|before| *before < part.database.records)?;
        Some((u32::try_from(ordinal).ok()?, part, before))
    }

    /// Appends the page records after the first `before` that fit into `capacity` bytes. Appends at least one if `chunk`
    /// is empty.
    fn read_pages(
        &self,
        ordinal: u32,
        part: &Part,
        before: u32,
        capacity: usize,
        chunk: &mut Vec<u8>,
    ) -> io::Result<()> {
        let record = usize::try_from(self.header.page_record_bytes()).unwrap_or(usize::MAX);
        let must = chunk.is_empty();
        let fit = (capacity / record).max(usize::from(must));
        let mut left = fit.min((part.database.records - before) as usize);
        chunk.reserve(left * record);
        let page_bytes = self.header.page_size as usize;
        let mut run = vec![0; page_bytes.max(RUN_BYTES)];
        let mut before = before;
        let file = self.file_of(part)?;
        while left > 0 {
            // A chunk that ends early would be requested again forever.
            let miscounted =
                || io::Error::other("a snapshot has fewer pages of a database than it announced");
            let (first, count) = part.run_after(before).ok_or_else(miscounted)?;
            let count = (count as usize).min(left).min(run.len() / page_bytes);
            let run = run.get_mut(..count * page_bytes).ok_or_else(miscounted)?;
            let mut encode = |page_no, index, page: &[u8]| {
                let record = PageRecord {
                    page_no,
                    index,
                    page,
                };
                record.encode(ordinal, chunk);
            };
            match &file {
                Some(file) => file.read_for_snapshot(first, page_bytes, run, encode)?,
                None => (first..)
                    .zip(run.chunks_exact(page_bytes))
                    .for_each(|(page_no, zeros)| encode(page_no, UNKNOWN_INDEX, zeros)),
            }
            left -= count;
            before += u32::try_from(count).unwrap_or(u32::MAX);
        }
        Ok(())
    }
}

/// Returns the page count of a file, and the pages that entries after `base` may have written.
fn changed_pages(
    file: &PageFile,
    page_size: u32,
    base: u64,
) -> Result<(u32, Vec<RangeInclusive<u32>>), Error> {
    if file.page_size() != Some(page_size) {
        return Err(Error::refused(
            "a database of the snapshot has no checksums or a different page size",
        ));
    }
    let pages = file.pages()?;
    let mut ranges = match base {
        0 if pages == 0 => vec![],
        0 => vec![1..=pages],
        base => file.changed_since(base)?,
    };
    // The file may have grown since it was measured.
    ranges.retain_mut(|range| {
        *range = *range.start()..=pages.min(*range.end());
        !range.is_empty()
    });
    Ok((pages, ranges))
}
