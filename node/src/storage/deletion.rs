//! Database deletion: its representation in the log, and its effect on a node.
//!
//! A database is deleted by a single-entry transaction that leaves it with only a [blank page](ferrolite_pager::blank).
//!
//! ```text
//!  old transactions ─► deletion ─► transactions of the next database of that name
//!                      1 page, the blank one: an anchor; nothing after it refers to anything before it
//! ```
//!
//! - **Files.** [Redo](crate::storage::redo) removes the file instead of writing one with only that page. It needs no
//!   engine, so a database that no engine can read is deleted like any other. A node that was offline receives the
//!   entry, or a snapshot without the database, which also removes the file.
//! - **The leader** closes the engine, despite open sessions, at the moment when the entry is appended to its log.
//!   Their earlier commits precede the entry, and none follow it. The database cannot be opened until the entry is
//!   committed and the file is removed; opening it then creates a new one.
//! - **Followers** that have it [open for stale reads](crate::databases::follower_reads) close it when the feed reaches
//!   the entry.

use bytes::Bytes;
use ferrolite_pager::{blank_page, is_blank_page};
use ferrolite_wal::frames::{Part, PartHeader, PartWriter, TransactionId};

use crate::error::Error;

/// Builds the entry that deletes a database.
pub(crate) fn entry(database: &str, page_size: u32, id: TransactionId) -> Result<Bytes, Error> {
    let mut writer = PartWriter::new(database, page_size, id)?;
    writer.push(1, &blank_page(page_size))?;
    Ok(writer.finish(1))
}

/// Whether a transaction that ends with this part deletes its database.
pub(crate) fn is_deletion(last: &Part) -> bool {
    let mut frames = last.frames();
    let (Some(frame), 1) = (frames.next(), last.db_size()) else {
        return false;
    };
    // The cheap checks come first, so that the page is decoded only if it can be the blank one.
    frames.len() == 0
        && last.number() == 0
        && !last.allows_deltas()
        && frame.page_no() == 1
        && frame
            .page(last.page_size())
            .is_ok_and(|page| is_blank_page(&page))
}

/// Like [`is_deletion`], for the payload of an entry. Most entries are ruled out by their header.
pub(crate) fn is_deletion_entry(payload: &Bytes) -> Result<bool, Error> {
    let header = PartHeader::decode(payload)?;
    if header.db_size != 1 || header.number != 0 || header.leans {
        return Ok(false);
    }
    Ok(is_deletion(&Part::decode(payload.clone())?))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    const ID: TransactionId = TransactionId(1, 2);

    /// Only a deletion is recognized as one, and it is a valid transaction for every version.
    #[test]
    fn deletions_are_recognized() {
        for page_size in [512, 4096, 65536] {
            let deletion = entry("a", page_size, ID).unwrap();
            assert!(is_deletion_entry(&deletion).unwrap());
            let part = Part::decode(deletion).unwrap();
            assert!(part.is_last() && !part.allows_deltas() && part.db_size() == 1);

            let mut page = blank_page(page_size);
            let written = |page: &[u8], db_size| {
                let mut writer = PartWriter::new("a", page_size, ID).unwrap();
                writer.push(1, page).unwrap();
                is_deletion_entry(&writer.finish(db_size)).unwrap()
            };
            assert!(!written(&page, 2));
            if let Some(byte) = page.last_mut() {
                *byte = 1;
            }
            assert!(!written(&page, 1));
        }
        let nothing = PartWriter::new("a", 4096, ID).unwrap();
        assert!(!is_deletion_entry(&nothing.finish(1)).unwrap());
    }
}
