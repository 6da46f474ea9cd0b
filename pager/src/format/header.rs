//! The database header: the first 100 bytes of the file (section 1.3).

use super::{ParseError, is_page_size, u16_at, u32_at};

/// Size of the database header.
pub const HEADER_BYTES: usize = 100;
/// The magic string with which every SQLite database begins (section 1.3.1).
pub const MAGIC: &[u8; 16] = b"SQLite format 3\0";
/// Minimum usable size of a page (section 1.3.4).
const MIN_USABLE_BYTES: u32 = 480;

/// Byte offsets of the header fields.
pub(crate) mod offset {
    pub(crate) const PAGE_SIZE: usize = 16;
    pub(crate) const WRITE_VERSION: usize = 18;
    pub(crate) const READ_VERSION: usize = 19;
    pub(crate) const RESERVED_BYTES: usize = 20;
    pub(crate) const PAYLOAD_FRACTIONS: usize = 21;
    pub(crate) const CHANGE_COUNTER: usize = 24;
    pub(crate) const DATABASE_PAGES: usize = 28;
    pub(crate) const FIRST_FREELIST_TRUNK: usize = 32;
    pub(crate) const FREELIST_PAGES: usize = 36;
    pub(crate) const SCHEMA_COOKIE: usize = 40;
    pub(crate) const SCHEMA_FORMAT: usize = 44;
    pub(crate) const LARGEST_ROOT_PAGE: usize = 52;
    pub(crate) const TEXT_ENCODING: usize = 56;
    pub(crate) const USER_VERSION: usize = 60;
    pub(crate) const INCREMENTAL_VACUUM: usize = 64;
    pub(crate) const APPLICATION_ID: usize = 68;
    pub(crate) const VERSION_VALID_FOR: usize = 92;
}

/// An unvalidated view of the header fields in the first bytes of a file.
///
/// A field that lies beyond the end of the bytes reads as 0. Use [`Header::parse`] to validate the header as a whole.
#[derive(Debug, Clone, Copy)]
pub struct RawHeader<'a>(&'a [u8]);

impl<'a> RawHeader<'a> {
    /// Creates a view of `bytes`, which start at offset 0 of the file.
    #[must_use]
    pub fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    /// Whether the bytes begin with [`MAGIC`].
    #[must_use]
    pub fn has_magic(self) -> bool {
        self.0.starts_with(MAGIC)
    }

    /// The page size in bytes. Check it with [`is_page_size`].
    #[must_use]
    pub fn page_size(self) -> u32 {
        // 65,536 does not fit into two bytes and is stored as 1 (section 1.3.2).
        match u16_at(self.0, offset::PAGE_SIZE).unwrap_or_default() {
            1 => 65536,
            bytes => u32::from(bytes),
        }
    }

    /// Whether the payload fractions have their required values: 64, 32 and 32.
    #[must_use]
    pub fn has_valid_payload_fractions(self) -> bool {
        let rest = self.0.get(offset::PAYLOAD_FRACTIONS..);
        rest.is_some_and(|rest| rest.starts_with(&[64, 32, 32]))
    }

    /// The database size in pages, or `None` if it is stale and the file length determines the size.
    ///
    /// Old versions of SQLite update the change counter, but neither the size nor the version-valid-for number
    /// (section 1.3.7).
    #[must_use]
    pub fn valid_database_pages(self) -> Option<u32> {
        let pages = self.database_pages();
        (pages != 0 && self.version_valid_for() == self.change_counter()).then_some(pages)
    }

    /// Whether the incremental-vacuum flag is set.
    #[must_use]
    pub fn incremental_vacuum(self) -> bool {
        self.u32(offset::INCREMENTAL_VACUUM) != 0
    }

    /// The file format write version: 1 for a rollback journal, 2 for a write-ahead log.
    #[must_use]
    pub fn write_version(self) -> u8 {
        self.u8(offset::WRITE_VERSION)
    }

    /// The file format read version: 1 for a rollback journal, 2 for a write-ahead log.
    #[must_use]
    pub fn read_version(self) -> u8 {
        self.u8(offset::READ_VERSION)
    }

    /// The number of reserved bytes at the end of every page.
    #[must_use]
    pub fn reserved_bytes(self) -> u8 {
        self.u8(offset::RESERVED_BYTES)
    }

    /// The file change counter.
    #[must_use]
    pub fn change_counter(self) -> u32 {
        self.u32(offset::CHANGE_COUNTER)
    }

    /// The database size in pages, which may be stale. See [`valid_database_pages`](Self::valid_database_pages).
    #[must_use]
    pub fn database_pages(self) -> u32 {
        self.u32(offset::DATABASE_PAGES)
    }

    /// The first freelist trunk page, or 0.
    #[must_use]
    pub fn first_freelist_trunk(self) -> u32 {
        self.u32(offset::FIRST_FREELIST_TRUNK)
    }

    /// The number of freelist pages.
    #[must_use]
    pub fn freelist_pages(self) -> u32 {
        self.u32(offset::FREELIST_PAGES)
    }

    /// The schema cookie.
    #[must_use]
    pub fn schema_cookie(self) -> u32 {
        self.u32(offset::SCHEMA_COOKIE)
    }

    /// The schema format number.
    #[must_use]
    pub fn schema_format(self) -> u32 {
        self.u32(offset::SCHEMA_FORMAT)
    }

    /// The largest root page of an auto-vacuum database, otherwise 0.
    #[must_use]
    pub fn largest_root_page(self) -> u32 {
        self.u32(offset::LARGEST_ROOT_PAGE)
    }

    /// The text encoding: 1 for UTF-8, 2 for UTF-16le, 3 for UTF-16be.
    #[must_use]
    pub fn text_encoding(self) -> u32 {
        self.u32(offset::TEXT_ENCODING)
    }

    /// The value of `PRAGMA user_version`.
    #[must_use]
    pub fn user_version(self) -> u32 {
        self.u32(offset::USER_VERSION)
    }

    /// The value of `PRAGMA application_id`.
    #[must_use]
    pub fn application_id(self) -> u32 {
        self.u32(offset::APPLICATION_ID)
    }

    /// The value of the change counter when the database size was written.
    #[must_use]
    pub fn version_valid_for(self) -> u32 {
        self.u32(offset::VERSION_VALID_FOR)
    }

    fn u8(self, at: usize) -> u8 {
        self.0.get(at).copied().unwrap_or_default()
    }

    fn u32(self, at: usize) -> u32 {
        u32_at(self.0, at).unwrap_or_default()
    }
}

/// Marks the file that begins with `first_page` as using a write-ahead log, or else a rollback journal (section 1.3.3).
///
/// ```
/// use ferrolite_pager::format::{RawHeader, set_wal_mode};
///
/// let mut page = ferrolite_pager::blank_page(4096).to_vec();
/// for (is_wal, version) in [(false, 1), (true, 2)] {
///     set_wal_mode(&mut page, is_wal);
///     let header = RawHeader::new(&page);
///     assert_eq!((header.write_version(), header.read_version()), (version, version));
/// }
/// ```
pub fn set_wal_mode(first_page: &mut [u8], is_wal: bool) {
    if let Some(versions) = first_page.get_mut(offset::WRITE_VERSION..=offset::READ_VERSION) {
        versions.fill(if is_wal { 2 } else { 1 });
    }
}

/// A validated database header.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Header {
    /// The page size in bytes.
    pub page_size: u32,
    /// The file format write version: 1 for a rollback journal, 2 for a write-ahead log.
    pub write_version: u8,
    /// The file format read version: 1 or 2.
    pub read_version: u8,
    /// The number of reserved bytes at the end of every page.
    pub reserved_bytes: u8,
    /// The file change counter, which writes with a rollback journal increment.
    pub change_counter: u32,
    /// The database size in pages. It may be stale if [`version_valid_for`](Self::version_valid_for) differs from the
    /// change counter.
    pub database_pages: u32,
    /// The first freelist trunk page, or 0.
    pub first_freelist_trunk: u32,
    /// The number of freelist pages.
    pub freelist_pages: u32,
    /// The schema cookie, which changes with every schema change.
    pub schema_cookie: u32,
    /// The schema format number, from 0 (no schema yet) to 4.
    pub schema_format: u32,
    /// The largest root page of an auto-vacuum database, otherwise 0.
    pub largest_root_page: u32,
    /// Whether an auto-vacuum database uses incremental vacuum.
    pub incremental_vacuum: bool,
    /// The text encoding: 1 for UTF-8, 2 for UTF-16le, 3 for UTF-16be, or 0 for a database without a schema.
    pub text_encoding: u32,
    /// The value of `PRAGMA user_version`.
    pub user_version: u32,
    /// The value of `PRAGMA application_id`.
    pub application_id: u32,
    /// The value of the change counter when the database size was written.
    pub version_valid_for: u32,
}

impl Header {
    /// Parses and validates the header at the start of `bytes`.
    ///
    /// # Errors
    /// Returns the reason if the bytes are shorter than a header, lack the magic string or have an invalid field.
    pub fn parse(bytes: &[u8]) -> Result<Self, ParseError> {
        if bytes.len() < HEADER_BYTES {
            return Err(ParseError("it is shorter than a header".to_owned()));
        }
        parse(RawHeader::new(bytes)).map_err(ParseError)
    }

    /// Returns the usable size of a page: the page size minus the reserved bytes.
    #[must_use]
    pub fn usable_bytes(&self) -> u32 {
        self.page_size
            .saturating_sub(u32::from(self.reserved_bytes))
    }

    /// Returns whether the database has a pointer map, which lets SQLite shrink the file in place.
    #[must_use]
    pub fn is_auto_vacuum(&self) -> bool {
        self.largest_root_page != 0
    }
}

fn parse(raw: RawHeader<'_>) -> Result<Header, String> {
    if !raw.has_magic() {
        return Err("it has no SQLite header".to_owned());
    }
    let page_size = raw.page_size();
    if !is_page_size(page_size) {
        return Err(format!("invalid page size {page_size}"));
    }
    for version in [raw.write_version(), raw.read_version()] {
        if !(1..=2).contains(&version) {
            return Err(format!("its format version is {version}, not 1 or 2"));
        }
    }
    if page_size - u32::from(raw.reserved_bytes()) < MIN_USABLE_BYTES {
        return Err(format!(
            "{} reserved bytes leave too little usable space in a page",
            raw.reserved_bytes()
        ));
    }
    if !raw.has_valid_payload_fractions() {
        return Err("its payload fractions are not 64, 32 and 32".to_owned());
    }
    let header = Header {
        page_size,
        write_version: raw.write_version(),
        read_version: raw.read_version(),
        reserved_bytes: raw.reserved_bytes(),
        change_counter: raw.change_counter(),
        database_pages: raw.database_pages(),
        first_freelist_trunk: raw.first_freelist_trunk(),
        freelist_pages: raw.freelist_pages(),
        schema_cookie: raw.schema_cookie(),
        schema_format: raw.schema_format(),
        largest_root_page: raw.largest_root_page(),
        incremental_vacuum: raw.incremental_vacuum(),
        text_encoding: raw.text_encoding(),
        user_version: raw.user_version(),
        application_id: raw.application_id(),
        version_valid_for: raw.version_valid_for(),
    };
    if header.schema_format > 4 {
        return Err(format!(
            "its schema format is {}, and the newest is 4",
            header.schema_format
        ));
    }
    match header.text_encoding {
        // A database that was never written to has encoding 0.
        0 if header.schema_format == 0 => Ok(header),
        1..=3 => Ok(header),
        other => Err(format!("unknown text encoding {other}")),
    }
}
