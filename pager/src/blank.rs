//! The blank page: page 1 of a database that was never written to.
//!
//! The engine finds this page in a new file. A database that consists only of this page is equivalent to no database,
//! and its file may be removed. A transaction that reduces a database to this page therefore *deletes* it; a release
//! without this rule sees a valid, empty database instead. The bytes are part of the log format (`wal/FORMATS.md`) and
//! must never change.

use crate::format::{MAGIC, is_page_size, page_type};

/// Size of the database header plus the header of the empty leaf page that follows it.
const HEADER_BYTES: usize = 108;

/// Returns page 1 of an empty UTF-8 database in WAL mode without reserved bytes.
///
/// See <https://www.sqlite.org/fileformat2.html#the_database_header> and the section "B-tree Pages".
#[must_use]
pub fn blank_page(page_size: u32) -> Vec<u8> {
    let mut page = header(page_size);
    page.resize(usize::try_from(page_size).unwrap_or(page.len()), 0);
    page
}

/// Returns whether `page` is a [`blank_page`].
#[must_use]
pub fn is_blank_page(page: &[u8]) -> bool {
    let size = u32::try_from(page.len()).ok().filter(|s| is_page_size(*s));
    let rest = size.and_then(|size| page.strip_prefix(header(size).as_slice()));
    rest.is_some_and(|rest| rest.iter().all(|byte| *byte == 0))
}

fn header(page_size: u32) -> Vec<u8> {
    let mut page = Vec::with_capacity(HEADER_BYTES);
    page.extend_from_slice(MAGIC);
    // A page size of 65536 does not fit its field and is written as 1.
    page.extend_from_slice(&u16::try_from(page_size).unwrap_or(1).to_be_bytes());
    page.extend_from_slice(&[2, 2, 0, 64, 32, 32]);
    for field in [
        1, // file change counter
        1, // pages in the file
        0,
        0, // free list
        0, // schema cookie
        4, // schema format
        0, // suggested cache size
        0, // largest root page, for auto-vacuum
        1, // text encoding: UTF-8
        0, // user version
        0, // incremental vacuum
        0, // application id
        0,
        0,
        0,
        0,
        0,             // reserved
        1,             // the change counter for which the next field is valid
        3_045_000_u32, // version of SQLite whose format this is
    ] {
        page.extend_from_slice(&field.to_be_bytes());
    }
    // The schema table: an empty leaf, whose cells would start at the end of the page.
    page.extend_from_slice(&[page_type::TABLE_LEAF, 0, 0, 0, 0]);
    page.extend_from_slice(&u16::try_from(page_size).unwrap_or(0).to_be_bytes());
    page.push(0);
    page
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use super::*;

    /// The fields are at the offsets that the file format specifies.
    #[test]
    fn layout() {
        for (size, field) in [(4096, 4096_u16), (512, 512), (65536, 1)] {
            let page = blank_page(size);
            assert_eq!(page.len(), size as usize);
            assert_eq!(page[16..18], field.to_be_bytes());
            assert_eq!(page[56..60], [0, 0, 0, 1]);
            assert_eq!(page[96..100], 3_045_000_u32.to_be_bytes());
            assert_eq!(page[100], 13);
        }
    }

    /// Existing logs contain this page, and released programs compare against it. Changing one byte would resurrect
    /// deleted databases.
    #[test]
    fn bytes_never_change() {
        let sums = [512, 4096, 65536].map(|size| crc32fast::hash(&blank_page(size)));
        assert_eq!(sums, [0x3cf3_531f, 0x2408_3e55, 0x8ae9_b207]);
    }

    /// Every byte takes part in the comparison.
    #[test]
    fn any_changed_byte_is_not_blank() {
        for size in [512, 4096, 65536] {
            let mut page = blank_page(size);
            assert!(is_blank_page(&page));
            for at in (0..page.len()).step_by(97) {
                page[at] ^= 1;
                assert!(!is_blank_page(&page), "byte {at} of {size}");
                page[at] ^= 1;
            }
            page.pop();
            assert!(!is_blank_page(&page));
        }
        assert!(!is_blank_page(&[]) && !is_blank_page(&[0; 4096]));
    }
}
