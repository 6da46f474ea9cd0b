//! Staging files for one database of an incoming snapshot: a whole file with its checksums, or its changed pages.
//!
//! The live file must stay unchanged until the whole snapshot has arrived. Changed pages are therefore staged as
//! records in `NAME.sqlite-pages` and written to the live file during installation. Once the snapshot is committed,
//! that step can be repeated as often as necessary.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use ferrolite_wal::backend::{BackendFile, Layout};

use super::format::{Database, PageRecord, STREAM_VERSION, StreamHeader, page_record_bytes};
use super::writeback::Writeback;
use crate::bytes::{self, PREFIX_BYTES, Reader};
use crate::checksums::{
    CHECKSUMS_SUFFIX, ChecksumFile, PageChecksum, UNKNOWN_INDEX, page_checksum,
};
use crate::directory::Directory;
use crate::error::{Error, check_version};
use crate::page_file::PageFile;

/// Magic number of a file of changed pages.
const MAGIC: [u8; 8] = *b"FERRPAGE";
const VERSION: u32 = 1;
/// The suffix that is appended to the database file's name for such a file.
pub(super) const PAGES_SUFFIX: &str = "-pages";
/// Size of one read of staged records.
const RUN_BYTES: u64 = 1 << 20;

/// A database that is being received.
#[derive(Debug)]
pub(super) struct Incoming {
    ordinal: u32,
    /// The number of pages in the database.
    pages: u32,
    /// The numbers of pages expected and received.
    records: u32,
    done_records: u32,
    /// The last page received.
    last_page_no: u32,
    file: Arc<dyn BackendFile>,
    path: PathBuf,
    writeback: Writeback,
    /// The checksums of a whole file. A file of changed pages has none.
    checksums: Option<ChecksumFile>,
    /// A reusable write buffer.
    run: Vec<u8>,
}

impl Incoming {
    /// Creates the staging files for the database `ordinal`, whose file name is `name`.
    pub(super) fn create(
        directory: &Directory,
        name: &str,
        header: &StreamHeader,
        ordinal: u32,
        database: &Database,
    ) -> Result<Incoming, Error> {
        let (file_name, checksums) = if header.base == 0 {
            let checksums_name = format!("{name}{CHECKSUMS_SUFFIX}");
            let checksums = ChecksumFile::open(directory, &checksums_name, header.page_size, true)?;
            (name.to_owned(), Some(checksums))
        } else {
            (format!("{name}{PAGES_SUFFIX}"), None)
        };
        let layout = match checksums {
            Some(_) => Layout::Pages(header.page_size),
            None => Layout::Records,
        };
        let file = directory.create_as(&file_name, layout)?;
        let path = directory.path_of(&file_name);
        if checksums.is_none() {
            file.write_at(0, &bytes::prefix(MAGIC, VERSION))
                .map_err(|e| Error::io("write", &path, e))?;
        }
        Ok(Incoming {
            file,
            path,
            checksums,
            ..Incoming::discarding(directory, ordinal, database)
        })
    }

    /// Creates a receiver that verifies and discards the pages of an unwanted database.
    pub(super) fn discarding(directory: &Directory, ordinal: u32, database: &Database) -> Incoming {
        Incoming {
            ordinal,
            pages: database.pages,
            records: database.records,
            done_records: 0,
            last_page_no: 0,
            file: Arc::new(NullFile),
            path: directory.path().to_owned(),
            writeback: Writeback::new(),
            checksums: None,
            run: Vec::new(),
        }
    }

    pub(super) fn ordinal(&self) -> u32 {
        self.ordinal
    }

    /// Returns whether all pages were received.
    pub(super) fn is_filled(&self) -> bool {
        self.done_records >= self.records
    }

    /// Frees the write buffer after all pages were received.
    pub(super) fn free_buffer(&mut self) {
        self.run = Vec::new();
    }

    /// Syncs the staging files.
    pub(super) fn finish(mut self) -> Result<(), Error> {
        let failed = |e| Error::io("sync", &self.path, e);
        self.writeback.wait().map_err(failed)?;
        self.file.sync().map_err(failed)?;
        if let Some(checksums) = &mut self.checksums {
            checksums.flush().map_err(failed)?;
            if let Some(file) = checksums.take_unsynced() {
                file.sync().map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Consumes the valid page records of this database from `reader` and stores them with one write. On an invalid
    /// record, advances `offset` past the preceding valid ones. On success, the caller advances `offset`.
    pub(super) fn pages(
        &mut self,
        header: &StreamHeader,
        reader: &mut Reader<'_>,
        offset: &mut u64,
    ) -> Result<(), Error> {
        let first = self.done_records;
        let mut run = std::mem::take(&mut self.run);
        run.clear();
        run.reserve(reader.len());
        let mut bad = None;
        while !self.is_filled() && !reader.is_empty() {
            let mut after = *reader;
            match self.page(header, &mut after) {
                Ok(record) => self.keep(record, &mut run)?,
                Err(reason) => {
                    bad = Some(reason);
                    break;
                }
            }
            *reader = after;
        }
        let position = match &self.checksums {
            Some(_) => u64::from(first) * u64::from(header.page_size),
            None => position(first, header.page_size),
        };
        self.file
            .write_at(position, &run)
            .map_err(|e| Error::io("write", &self.path, e))?;
        self.writeback
            .wrote(&self.file, run.len() as u64)
            .map_err(|e| Error::io("sync", &self.path, e))?;
        self.run = run;
        match bad {
            None => Ok(()),
            Some(reason) => {
                *offset += u64::from(self.done_records - first) * header.page_record_bytes();
                Err(Error::Stream {
                    offset: *offset,
                    reason,
                })
            }
        }
    }

    /// Decodes the next page record and checks its order.
    fn page<'a>(
        &self,
        header: &StreamHeader,
        reader: &mut Reader<'a>,
    ) -> Result<PageRecord<'a>, &'static str> {
        let next = self.last_page_no.saturating_add(1);
        let record =
            PageRecord::decode(reader, header.version, header.page_size, self.ordinal, next)?;
        let is_in_order = match &self.checksums {
            Some(_) => record.page_no == next,
            None => (next..=self.pages).contains(&record.page_no),
        };
        if is_in_order {
            Ok(record)
        } else {
            Err("a page is not in order")
        }
    }

    /// Records a page and appends its staged form to `run`.
    fn keep(&mut self, record: PageRecord<'_>, run: &mut Vec<u8>) -> Result<(), Error> {
        match &mut self.checksums {
            Some(checksums) => {
                run.extend_from_slice(record.page);
                let known = PageChecksum {
                    sum: page_checksum(record.page_no, record.page),
                    index: record.index,
                    adopted: record.index == UNKNOWN_INDEX,
                };
                checksums
                    .set(record.page_no, Some(known))
                    .map_err(|e| Error::io("write the checksums of", &self.path, e))?;
            }
            None => record.encode(0, run),
        }
        self.last_page_no = record.page_no;
        self.done_records += 1;
        Ok(())
    }
}

/// A file that discards all writes.
#[derive(Debug)]
struct NullFile;

impl BackendFile for NullFile {
    fn len(&self) -> io::Result<u64> {
        Ok(0)
    }

    fn read_at(&self, _: u64, _: &mut [u8]) -> io::Result<usize> {
        Ok(0)
    }

    fn write_at(&self, _: u64, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the offset of the record with the 0-based index `before` in a file of changed pages.
fn position(before: u32, page_size: u32) -> u64 {
    let record = page_record_bytes(STREAM_VERSION, page_size);
    PREFIX_BYTES as u64 + u64::from(before) * record
}

/// The staged changed pages of a database.
#[derive(Debug)]
pub(super) struct ChangedPages<'a> {
    file: Arc<dyn BackendFile>,
    path: PathBuf,
    page_size: u32,
    database: &'a Database,
}

impl ChangedPages<'_> {
    /// Opens the staged pages for the database file `name`, and checks the file's length and prefix.
    pub(super) fn open<'a>(
        directory: &Directory,
        name: &str,
        page_size: u32,
        database: &'a Database,
    ) -> Result<ChangedPages<'a>, Error> {
        let file_name = format!("{name}{PAGES_SUFFIX}");
        let path = directory.path_of(&file_name);
        let file = directory
            .open(&file_name)?
            .ok_or_else(|| Error::damaged(&path, "it is gone"))?;
        let failed = |e| Error::io("read", &path, e);
        let damaged = |reason| Err(Error::damaged(&path, reason));
        if file.len().map_err(failed)? != position(database.records, page_size) {
            return damaged("its length differs from the length written");
        }
        let mut prefix = [0; PREFIX_BYTES];
        file.read_at(0, &mut prefix).map_err(failed)?;
        let Some(version @ 1..) = bytes::version(&mut Reader::new(&prefix), MAGIC) else {
            return damaged("its magic number is wrong");
        };
        check_version(&path, version, VERSION)?;
        Ok(ChangedPages {
            file,
            path,
            page_size,
            database,
        })
    }

    /// Passes each page to `visit` in order.
    fn each(
        &self,
        mut visit: impl FnMut(PageRecord<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let record_bytes = page_record_bytes(STREAM_VERSION, self.page_size);
        let at_once = u32::try_from(RUN_BYTES / record_bytes).unwrap_or(1).max(1);
        let (mut done, mut last) = (0, 0);
        let mut run = Vec::new();
        while done < self.database.records {
            let count = at_once.min(self.database.records - done);
            let len = usize::try_from(u64::from(count) * record_bytes).unwrap_or(usize::MAX);
            run.resize(len, 0);
            self.file
                .read_at(position(done, self.page_size), &mut run)
                .map_err(|e| Error::io("read", &self.path, e))?;
            let mut reader = Reader::new(&run);
            for _ in 0..count {
                let record = PageRecord::decode(&mut reader, STREAM_VERSION, self.page_size, 0, 0)
                    .map_err(|reason| Error::damaged(&self.path, reason))?;
                if record.page_no <= last || record.page_no > self.database.pages {
                    return Err(Error::damaged(&self.path, "a page is not in order"));
                }
                last = record.page_no;
                visit(record)?;
            }
            done += count;
        }
        Ok(())
    }

    /// Checks every record.
    pub(super) fn check(&self) -> Result<(), Error> {
        self.each(|_| Ok(()))
    }

    /// Writes the pages to the file `name` in `databases`, creating it if necessary. The file is synced, but the
    /// directory is not.
    ///
    /// The live file may be shorter than the pages assume if an unfinished local checkpoint truncated it for a later
    /// entry, which will be replayed. Pages that the disk lost still have their checksums and are detected by them.
    pub(super) fn write_to(
        &self,
        incoming: &Directory,
        databases: &Directory,
        name: &str,
    ) -> Result<(), Error> {
        replace_checksums(incoming, databases, name)?;
        let live = PageFile::open_to_install(databases, name, self.page_size)?;
        self.each(|record| live.install_page(record.page_no, record.page, record.index))?;
        let len = u64::from(self.database.pages) * u64::from(self.page_size);
        live.truncate(len)
            .and_then(|()| live.sync())
            .map_err(|e| live.wrap_error("write", e))
    }
}

/// Replaces the checksum file with a copy. A handle that was opened earlier may still flush stale checksums; these then
/// go to the unlinked original.
fn replace_checksums(incoming: &Directory, databases: &Directory, name: &str) -> Result<(), Error> {
    let name = format!("{name}{CHECKSUMS_SUFFIX}");
    let Some(from) = databases.open(&name)? else {
        return Ok(());
    };
    let to = incoming.create(&name)?;
    let failed = |e| Error::io("copy", &databases.path_of(&name), e);
    to.set_len(0).map_err(failed)?;
    let mut run = vec![0; 64 << 10];
    let mut at = 0;
    loop {
        let read = from.read_at(at, &mut run).map_err(failed)?;
        let Some(bytes) = run.get(..read).filter(|bytes| !bytes.is_empty()) else {
            break;
        };
        to.write_at(at, bytes).map_err(failed)?;
        at += bytes.len() as u64;
    }
    to.sync().map_err(failed)?;
    incoming.move_to(&name, databases, &name)
}
