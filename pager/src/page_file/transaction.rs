//! Application of committed transactions to a database file.

use std::io;

use super::PageFile;
use crate::format::is_page_size;

/// Writes the page images of a committed transaction and sets the file length to `db_size` pages, without syncing.
/// Repeating a transaction, or a sequence of them in order, is harmless.
///
/// If a page occurs more than once, the last image wins. Images beyond `db_size` are skipped; a transaction may write
/// pages before it shrinks the database. In a checked file, the pages get the mark's target as their log index. Use
/// [`write_transaction_at`] to record the exact index.
///
/// # Errors
/// Returns [`io::ErrorKind::InvalidInput`] if the page size is invalid or differs from the file's, an image has the
/// wrong size, a page number is 0, or `db_size` is 0, which marks an uncommitted transaction. Otherwise returns the
/// file's error.
pub fn write_transaction<'a>(
    file: &PageFile,
    page_size: u32,
    pages: impl Iterator<Item = (u32, &'a [u8])>,
    db_size: u32,
) -> io::Result<()> {
    let index = file.checked.as_ref().map_or(0, |checked| checked.target());
    write_transaction_at(file, page_size, pages, db_size, index)
}

/// Like [`write_transaction`], for the transaction that the log entry `index` commits. The mark's target must already
/// cover `index`; see [`begin`](crate::CheckpointMark::begin).
///
/// # Errors
/// See [`write_transaction`].
pub fn write_transaction_at<'a>(
    file: &PageFile,
    page_size: u32,
    pages: impl Iterator<Item = (u32, &'a [u8])>,
    db_size: u32,
    index: u64,
) -> io::Result<()> {
    let pages = pages.map(|(page_no, image)| (page_no, image, index));
    write_outcome(file, page_size, pages, db_size, db_size)
}

/// Like [`write_transaction_at`], but writes the combined result of a sequence of transactions.
///
/// `pages` yields the last image of each page, with the index of the entry that committed it. `least_size` is the
/// smallest size in pages that the database had during the sequence; older pages beyond it are discarded. `db_size` is
/// the final size.
///
/// # Errors
/// See [`write_transaction`].
pub fn write_outcome<'a>(
    file: &PageFile,
    page_size: u32,
    pages: impl Iterator<Item = (u32, &'a [u8], u64)>,
    least_size: u32,
    db_size: u32,
) -> io::Result<()> {
    let refuse = |reason: &str| {
        io::Error::new(
            io::ErrorKind::InvalidInput,
            format!("{}: {reason}", file.path.display()),
        )
    };
    if !is_page_size(page_size) {
        return Err(refuse("invalid SQLite page size"));
    }
    if file.page_size().is_some_and(|own| own != page_size) {
        return Err(refuse("not the page size of this file"));
    }
    if db_size == 0 {
        return Err(refuse(
            "the transaction is not committed: its database size is 0",
        ));
    }
    if least_size < db_size {
        cut(file, page_size, least_size)?;
    }
    for (page_no, image, index) in pages {
        if image.len() != page_size as usize {
            return Err(refuse("a page image is not as long as a page"));
        }
        let before = page_no
            .checked_sub(1)
            .ok_or_else(|| refuse("there is no page 0"))?;
        if page_no <= db_size {
            let pos = u64::from(before) * u64::from(page_size);
            match &file.checked {
                None => file.write_at(pos, image)?,
                Some(checked) => checked.write_at(file, pos, image, index)?,
            }
        }
    }
    let len = u64::from(db_size) * u64::from(page_size);
    // SQLite reports a file that is shorter than the size in its header as corrupt, even if the missing pages are free
    // and were never written.
    if file.len()? < len {
        file.truncate(len)
    } else {
        cut(file, page_size, db_size)
    }
}

/// Truncates the file and its checksums to `pages` pages.
fn cut(file: &PageFile, page_size: u32, pages: u32) -> io::Result<()> {
    let len = u64::from(pages) * u64::from(page_size);
    if file.len()? > len {
        file.truncate(len)
    } else if let Some(checked) = &file.checked {
        // A crash may have persisted the truncation of the file but not that of its checksums.
        checked.cut(file, pages)
    } else {
        Ok(())
    }
}
