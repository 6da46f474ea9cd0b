//! Page checksums: the expected checksum of every page, and the log entry that last wrote it.
//!
//! The SQLite file format has no checksums, so an application would read corrupted bytes without noticing. Each
//! database file `NAME.sqlite` therefore has a checksum file, `NAME.sqlite-sums`, with twelve bytes per page: a CRC-32
//! of the page number and content, and a log index.
//!
//! - **The checksum** detects flipped bits, lost writes and, because it covers the page number, misdirected writes. A
//!   CRC-32 detects every burst error of up to 32 bits and every three-bit error in a page, and misses one in four
//!   billion other changes. A second CRC with a different seed would detect nothing more: a CRC is linear, so the two
//!   differ by a constant that depends only on the length.
//! - **The log index** is that of the last entry that wrote the page, or a later one. It is only an upper bound if an
//!   engine's checkpoint wrote the page, because such a checkpoint does not identify the entry. An upper bound suffices
//!   to find the pages that changed since a given index.
//!
//! **The checksum file is also verified.** Its entries are stored in blocks of one sector, each with a checksum over
//! its position and content. Corruption in this file is thus distinguished from corruption in the database: a corrupt
//! block is ignored and reported separately. A page without an entry, because an older release wrote the database or
//! its block is corrupt, is *unverified*. It is read unchecked until the [scrubber](crate::Scrubber) adopts it, and its
//! entry then records the adoption.
//!
//! **Crashes.** Entries are updated in memory together with the pages. They are written and synced after each sync of
//! the database file, and add no sync to the commit path. A crash during a checkpoint can leave any mixture of old and
//! new pages and entries; the [mark](crate::CheckpointMark) shows this by a `target` above `done`. Until the log
//! entries between the two are replayed, which restores pages and checksums, a mismatch is not reported as corruption.
//! Pages that no checkpoint was writing still match.
//!
//! **Memory** is bounded. At most [`MAX_BLOCKS`] blocks are cached per file, which takes 4 MiB and covers 1.25 GiB of 4
//! KiB pages. Other blocks are read on demand.

mod block;
mod cache;
mod reader;

use std::sync::Arc;

use ferrolite_wal::backend::BackendFile;

pub(crate) use block::{BLOCK_BYTES, BLOCK_PAGES, Block, Identity, locate};
pub(crate) use cache::ChecksumFile;
pub use cache::MAX_BLOCKS;
pub(crate) use reader::ChecksumReader;

use crate::bytes::{self, Reader};
use crate::error::{Error, check_version};
use crate::format::is_page_size;

/// Magic number of a checksum file.
const MAGIC: [u8; 8] = *b"FERRSUMS";
/// The checksum file version that this release writes, and the newest that it reads.
pub const CHECKSUMS_VERSION: u32 = 1;
/// The suffix that is appended to a database file's name to form the name of its checksum file.
pub const CHECKSUMS_SUFFIX: &str = "-sums";
/// The log index of a page whose writer is unknown. Such a page counts as changed since every index.
pub(crate) const UNKNOWN_INDEX: u64 = u64::MAX;

/// The checksum and log index of a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct PageChecksum {
    /// CRC-32 of the page number, as four little-endian bytes, followed by the page content.
    pub sum: u32,
    /// The log index of the last entry that wrote the page, or a later one. It is [`u64::MAX`] if no bound is known, as
    /// for a page from a snapshot without indexes.
    pub index: u64,
    /// Whether the checksum was computed from the existing file content, so that earlier corruption is undetected.
    pub adopted: bool,
}

impl PageChecksum {
    /// Returns the log index, if it is known.
    pub(crate) fn known_index(&self) -> Option<u64> {
        (self.index != UNKNOWN_INDEX).then_some(self.index)
    }
}

/// Computes the checksum of a page.
#[must_use]
pub fn page_checksum(page_no: u32, page: &[u8]) -> u32 {
    bytes::checksum(&[&page_no.to_le_bytes(), page])
}

/// Encodes the header block: prefix, page size, a checksum of both, and zero padding.
fn header(page_size: u32) -> [u8; BLOCK_BYTES] {
    let mut fields = bytes::prefix(MAGIC, CHECKSUMS_VERSION);
    fields.extend_from_slice(&page_size.to_le_bytes());
    let mut header = [0; BLOCK_BYTES];
    bytes::put(&mut header, 0, &bytes::with_checksum(fields));
    header
}

/// The state of a checksum file's header block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Header {
    /// Valid, with this page size.
    Good(u32),
    /// Never written: the file is new.
    Blank,
    /// Corrupt.
    Damaged,
}

/// Reads the header block.
///
/// # Errors
/// Returns [`Error::NewerFormat`] for a newer version, and [`Error::Io`] if the read fails.
pub(crate) fn read_header(
    file: &Arc<dyn BackendFile>,
    path: &std::path::Path,
) -> Result<Header, Error> {
    let mut found = [0; BLOCK_BYTES];
    file.read_at(0, &mut found)
        .map_err(|e| Error::io("read", path, e))?;
    if found.iter().all(|byte| *byte == 0) {
        return Ok(Header::Blank);
    }
    let mut reader = Reader::new(&found);
    let Some(version) = bytes::version(&mut reader, MAGIC) else {
        return Ok(Header::Damaged);
    };
    check_version(path, version, CHECKSUMS_VERSION)?;
    // The page size determines the whole block, so any other difference is corruption.
    Ok(match reader.u32() {
        Some(page_size) if is_page_size(page_size) && found == header(page_size) => {
            Header::Good(page_size)
        }
        _ => Header::Damaged,
    })
}
