//! The first page of an empty database.
//!
//! The engine would write this page directly to a new database file, before its first transaction and outside the log.
//! This module writes it instead. The page needs no replication: the first transaction always changes page 1 and
//! carries all of it.
//!
//! The page is not synced, so a crash may lose all or part of it while the file keeps its length. A file that contains
//! only such remains gets the page again.

use ferrolite_pager::{CorruptPage, PageFile, blank_page};

/// The state of a file with respect to its first page.
#[derive(Debug, PartialEq, Eq)]
enum FirstPage {
    /// The database has been written to.
    Written,
    Blank,
    /// A crash has lost all or part of the page.
    Torn,
}

fn first_page_state(file: &PageFile, whole: &[u8]) -> std::io::Result<FirstPage> {
    let len = file.len()?;
    if len != whole.len() as u64 {
        let is_longer = len > whole.len() as u64;
        return Ok(if is_longer {
            FirstPage::Written
        } else {
            FirstPage::Torn
        });
    }
    let mut page = vec![0; whole.len()];
    if let Err(error) = file.read_at(0, &mut page) {
        // The file's layer rejects a torn page as a whole. A page that was ever synced has a checksum.
        let is_torn =
            CorruptPage::of(&error).is_some() && matches!(file.page_checksum(1), Ok(None));
        return if is_torn {
            Ok(FirstPage::Torn)
        } else {
            Err(error)
        };
    }
    let is_left = |(is, was): (&u8, &u8)| is == was || *is == 0;
    Ok(if page == whole {
        FirstPage::Blank
    } else if page.iter().zip(whole).all(is_left) {
        FirstPage::Torn
    } else {
        FirstPage::Written
    })
}

/// Makes `file` an empty database if it does not hold a page yet.
pub fn ensure_first_page(file: &PageFile, page_size: u32) -> std::io::Result<()> {
    let whole = blank_page(page_size);
    if first_page_state(file, &whole)? == FirstPage::Torn {
        file.truncate(0)?;
        file.write_at(0, &whole)?;
    }
    Ok(())
}

/// Returns whether the database in `file` was never written to: it has exactly one page, which is the first page of a
/// new database or what a crash has left of it. Returns `false` for a shorter file, which may have lost its content.
///
/// # Errors
/// Returns the I/O error if the file cannot be read.
pub fn is_unwritten(file: &PageFile, page_size: u32) -> std::io::Result<bool> {
    let has_one_page = file.len()? == u64::from(page_size);
    Ok(has_one_page && first_page_state(file, &blank_page(page_size))? != FirstPage::Written)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use super::*;

    /// A torn page is rewritten. A page that a transaction has written, and a longer file, are left unchanged.
    #[test]
    fn after_a_crash() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("a.sqlite");
        let whole = blank_page(4096);
        let after = |bytes: &[u8]| {
            std::fs::write(&path, bytes).unwrap();
            let file = PageFile::open(&path).unwrap();
            let is_unwritten = is_unwritten(&file, 4096).unwrap();
            ensure_first_page(&file, 4096).unwrap();
            let after = std::fs::read(&path).unwrap();
            assert_eq!(is_unwritten, bytes.len() == 4096 && after == whole);
            after
        };
        let mut torn = whole.clone();
        torn[..64].fill(0);
        for left in [&[][..], &whole[..512], &torn, &[0; 4096], &whole] {
            assert!(after(left) == whole);
        }
        let mut written = whole.clone();
        written[200] = 1;
        assert!(after(&written) == written);
        let longer = [0; 8192];
        assert!(after(&longer) == longer);
    }
}
