//! Encoding and decoding of the records of a snapshot stream.
//!
//! Every checksum covers the record's content and its position: the ordinal of its database and its page number. All
//! integers are little-endian.

use crate::bytes::{self, PREFIX_BYTES, Reader, checksum};
use crate::checksums::UNKNOWN_INDEX;
use crate::error::{Error, check_version};
use crate::format::is_page_size;
use crate::naming;

/// Magic number of a stream.
const MAGIC: [u8; 8] = *b"FERRSNAP";
/// The stream version that this release writes, and the newest that it reads. Its pages carry their log indexes.
pub const STREAM_VERSION: u32 = 2;
/// The version of full streams without page numbers or log indexes. It is read but not written.
pub(super) const BARE_VERSION: u32 = 1;
/// Maximum number of databases in a snapshot.
pub const MAX_DATABASES: u32 = 65_536;

/// Size of a checksum.
const CHECKSUM_BYTES: usize = 4;
/// Size of the page number and log index that precede a page.
const PAGE_FIELDS_BYTES: usize = 12;

/// The first record of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StreamHeader {
    pub version: u32,
    /// The page size of all databases.
    pub page_size: u32,
    /// The number of databases.
    pub databases: u32,
    /// The length of the stream, including this record.
    pub total: u64,
    /// The base index of an incremental snapshot, or 0 for a full one.
    pub base: u64,
}

impl StreamHeader {
    /// Returns the encoded size.
    pub(super) fn bytes(version: u32) -> usize {
        PREFIX_BYTES + 20 + if version == BARE_VERSION { 0 } else { 8 }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut record = bytes::prefix(MAGIC, STREAM_VERSION);
        record.extend_from_slice(&self.page_size.to_le_bytes());
        record.extend_from_slice(&self.databases.to_le_bytes());
        record.extend_from_slice(&self.total.to_le_bytes());
        record.extend_from_slice(&self.base.to_le_bytes());
        bytes::with_checksum(record)
    }

    /// Decodes a header, and advances `reader` past it on success.
    pub(super) fn decode(reader: &mut Reader<'_>) -> Result<StreamHeader, Error> {
        let refuse = |reason| Error::Stream { offset: 0, reason };
        let cut_off = || refuse("the header is truncated");
        let mut fields = *reader;
        if fields.len() < PREFIX_BYTES {
            return Err(cut_off());
        }
        let version = bytes::version(&mut fields, MAGIC).ok_or_else(|| refuse("not a snapshot"))?;
        check_version("snapshot stream".as_ref(), version, STREAM_VERSION)?;
        if version < BARE_VERSION {
            return Err(refuse("invalid format version"));
        }
        let record = reader
            .take(StreamHeader::bytes(version))
            .ok_or_else(cut_off)?;
        let header = StreamHeader {
            version,
            page_size: fields.u32().ok_or_else(cut_off)?,
            databases: fields.u32().ok_or_else(cut_off)?,
            total: fields.u64().ok_or_else(cut_off)?,
            base: match version {
                BARE_VERSION => 0,
                _ => fields.u64().ok_or_else(cut_off)?,
            },
        };
        let checksum = fields.u32().ok_or_else(cut_off)?;
        let covered = record.split_at_checked(record.len().saturating_sub(CHECKSUM_BYTES));
        if covered.is_none_or(|(covered, _)| crc32fast::hash(covered) != checksum) {
            return Err(refuse("the header checksum is wrong"));
        }
        if !is_page_size(header.page_size) {
            return Err(refuse("invalid SQLite page size"));
        }
        if header.databases > MAX_DATABASES {
            return Err(refuse("there are too many databases"));
        }
        Ok(header)
    }

    /// Returns the size of a page record.
    pub(super) fn page_record_bytes(&self) -> u64 {
        page_record_bytes(self.version, self.page_size)
    }
}

/// A database in a snapshot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Database {
    /// Name of the database, not of its file.
    pub name: String,
    /// The number of pages in the database.
    pub pages: u32,
    /// The number of its pages in the snapshot.
    pub records: u32,
}

impl Database {
    /// Returns the size of the database's record.
    pub(super) fn record_bytes(&self, version: u32) -> u64 {
        let counts = if version == BARE_VERSION { 4 } else { 8 };
        (2 + self.name.len() + counts + CHECKSUM_BYTES) as u64
    }

    /// Appends the name length, name, page count and record count. The stream and the file `complete` share this
    /// encoding.
    pub(super) fn encode_fields(&self, record: &mut Vec<u8>) {
        // Validated names have at most MAX_ESCAPED_BYTES.
        let name_len = u16::try_from(self.name.len()).unwrap_or(u16::MAX);
        record.extend_from_slice(&name_len.to_le_bytes());
        record.extend_from_slice(self.name.as_bytes());
        record.extend_from_slice(&self.pages.to_le_bytes());
        record.extend_from_slice(&self.records.to_le_bytes());
    }

    /// The inverse of [`encode_fields`](Self::encode_fields). Rejects invalid names, and missing pages if `base` is 0.
    /// Version 1 has no record count, because it always contains all pages.
    pub(super) fn decode_fields(
        reader: &mut Reader<'_>,
        version: u32,
        base: u64,
    ) -> Result<Database, &'static str> {
        let cut_off = "a database record is truncated";
        let name_len = usize::from(reader.u16().ok_or(cut_off)?);
        if name_len > naming::MAX_ESCAPED_BYTES {
            return Err("the name of a database is too long");
        }
        let name = reader.take(name_len).ok_or(cut_off)?;
        let pages = reader.u32().ok_or(cut_off)?;
        let records = match version {
            BARE_VERSION => pages,
            _ => reader.u32().ok_or(cut_off)?,
        };
        if records > pages || (base == 0 && records != pages) {
            return Err("the page count does not match the database size");
        }
        let name = std::str::from_utf8(name).map_err(|_| "a database name is not UTF-8")?;
        naming::file_name(name).map_err(|_| "a database name is invalid")?;
        Ok(Database {
            name: name.to_owned(),
            pages,
            records,
        })
    }

    pub(super) fn encode(&self, ordinal: u32) -> Vec<u8> {
        let mut record = Vec::new();
        self.encode_fields(&mut record);
        let checksum = checksum(&[&ordinal.to_le_bytes(), &record]);
        record.extend_from_slice(&checksum.to_le_bytes());
        record
    }

    /// Decodes the record of the database with the 0-based `ordinal`. The record is at `offset` in the stream.
    pub(super) fn decode(
        reader: &mut Reader<'_>,
        header: &StreamHeader,
        ordinal: u32,
        offset: u64,
    ) -> Result<Database, Error> {
        let refuse = |reason| Error::Stream { offset, reason };
        let mut fields = *reader;
        let database =
            Database::decode_fields(&mut fields, header.version, header.base).map_err(refuse)?;
        let cut_off = || refuse("a database record is truncated");
        let len = reader.len() - fields.len();
        let covered = reader.take(len).ok_or_else(cut_off)?;
        let found = reader.u32().ok_or_else(cut_off)?;
        if found != checksum(&[&ordinal.to_le_bytes(), covered]) {
            return Err(refuse("the checksum of a database's record is wrong"));
        }
        Ok(database)
    }
}

/// A page in a stream or in a staging file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct PageRecord<'a> {
    pub page_no: u32,
    /// The log index of the last entry that wrote the page, or a later one. [`UNKNOWN_INDEX`] if the sender has none.
    pub index: u64,
    pub page: &'a [u8],
}

impl<'a> PageRecord<'a> {
    /// Appends this page's record for the database `ordinal`.
    pub(super) fn encode(&self, ordinal: u32, to: &mut Vec<u8>) {
        let (page_no, index) = (self.page_no.to_le_bytes(), self.index.to_le_bytes());
        let checksum = checksum(&[&ordinal.to_le_bytes(), &page_no, &index, self.page]);
        to.extend_from_slice(&page_no);
        to.extend_from_slice(&index);
        to.extend_from_slice(self.page);
        to.extend_from_slice(&checksum.to_le_bytes());
    }

    /// Decodes a page record and advances `reader` past it. Version 1 has no page numbers and uses `next`.
    pub(super) fn decode(
        reader: &mut Reader<'a>,
        version: u32,
        page_size: u32,
        ordinal: u32,
        next: u32,
    ) -> Result<PageRecord<'a>, &'static str> {
        let cut_off = "a page record is truncated";
        let mut page_no = next;
        let mut index = UNKNOWN_INDEX;
        if version != BARE_VERSION {
            page_no = reader.u32().ok_or(cut_off)?;
            index = reader.u64().ok_or(cut_off)?;
        }
        let page = reader.take(page_size as usize).ok_or(cut_off)?;
        let found = reader.u32().ok_or(cut_off)?;
        let place = [ordinal.to_le_bytes(), page_no.to_le_bytes()].concat();
        let expected = match version {
            BARE_VERSION => checksum(&[&place, page]),
            _ => checksum(&[&place, &index.to_le_bytes(), page]),
        };
        if found != expected {
            return Err("the checksum of a page is wrong");
        }
        Ok(PageRecord {
            page_no,
            index,
            page,
        })
    }
}

/// Returns the size of a page record.
pub(super) fn page_record_bytes(version: u32, page_size: u32) -> u64 {
    let fields = match version {
        BARE_VERSION => 0,
        _ => PAGE_FIELDS_BYTES,
    };
    u64::from(page_size) + (fields + CHECKSUM_BYTES) as u64
}

/// Returns the length of a stream, or `None` on overflow.
pub(super) fn total_bytes(databases: &[Database], version: u32, page_size: u32) -> Option<u64> {
    let mut total = StreamHeader::bytes(version) as u64;
    for database in databases {
        let record = page_record_bytes(version, page_size);
        let pages = u64::from(database.records).checked_mul(record)?;
        total = total
            .checked_add(database.record_bytes(version))?
            .checked_add(pages)?;
    }
    Some(total)
}
