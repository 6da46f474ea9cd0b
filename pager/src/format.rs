//! The SQLite database file format: parsers for the header, b-tree pages, cells and records.
//!
//! This is the only module that decodes the format. [`validate`](crate::validate), [`content`](crate::content) and
//! [`changes`](crate::changes) are built on it. It performs no I/O, and no input makes it panic.
//!
//! ```
//! use ferrolite_pager::blank_page;
//! use ferrolite_pager::format::{self, Header, RawHeader, TreePage};
//!
//! # fn main() -> Result<(), format::ParseError> {
//! let page = blank_page(4096);
//! assert!(page.starts_with(format::MAGIC));
//! assert_eq!(RawHeader::new(&page).page_size(), 4096);
//! assert_eq!(Header::parse(&page)?.database_pages, 1);
//! assert!(TreePage::parse(&page, 1)?.cells.is_empty());
//! # Ok(())
//! # }
//! ```
//!
//! Section numbers refer to [Database File Format](https://www.sqlite.org/fileformat2.html).

mod header;
mod page;
pub(crate) mod record;
pub(crate) mod table_page;

pub(crate) use header::offset;
pub use header::{HEADER_BYTES, Header, MAGIC, RawHeader, set_wal_mode};
pub use page::{Cell, Payload, TreeKind, TreePage};
pub(crate) use page::{MIN_CELL_BYTES, local_bytes, page_type};

/// Offset of the first lock byte. The page that contains it is never used (section 1.4).
pub(crate) const LOCK_BYTE: u64 = 0x4000_0000;
/// Maximum depth of a b-tree. This is SQLite's limit; it suffices for the largest database with the smallest pages.
pub(crate) const MAX_DEPTH: u32 = 20;
/// Size of a pointer map entry: a type and a page number (section 1.8).
pub(crate) const POINTER_MAP_ENTRY_BYTES: u32 = 5;

/// The reason why bytes are not a valid header or b-tree page.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ParseError(String);

impl From<ParseError> for String {
    fn from(error: ParseError) -> Self {
        error.0
    }
}

/// Returns whether `bytes` is a valid page size: a power of two from 512 to 65,536 (section 1.3.2).
#[must_use]
pub fn is_page_size(bytes: u32) -> bool {
    bytes.is_power_of_two() && (512..=65536).contains(&bytes)
}

/// Returns the number of the lock-byte page.
pub(crate) fn lock_byte_page(page_size: u32) -> u64 {
    LOCK_BYTE / u64::from(page_size.max(1)) + 1
}

/// Reads the big-endian `u16` at offset `at`.
pub(crate) fn u16_at(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_be_bytes(*bytes.get(at..)?.first_chunk()?))
}

/// Reads the big-endian `u32` at offset `at`.
pub(crate) fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_be_bytes(*bytes.get(at..)?.first_chunk()?))
}
