//! The first page of a database without tables.
//!
//! The engine would write this page straight into a new database file, before its first transaction and
//! outside of the log. A new file therefore gets it from here instead. The page needs no replication:
//! whatever transaction comes first changes page 1, and carries all of it.
//!
//! A crash may take the page again, or a part of it, and leave the file's length: nothing waits for a sync here. So a
//! file that has no more than what a crash leaves of this page gets it once more.

use ferrolite_pager::{PageFile, blank_page};

/// What a file says that has no more than one page.
#[derive(Debug, PartialEq, Eq)]
enum FirstPage {
    /// Somebody has written to the database.
    Written,
    Blank,
    /// A crash has taken some of the page, or all.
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
    file.read_at(0, &mut page)?;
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
pub(crate) fn ensure_first_page(file: &PageFile, page_size: u32) -> std::io::Result<()> {
    let whole = blank_page(page_size);
    if first_page_state(file, &whole)? == FirstPage::Torn {
        file.truncate(0)?;
        file.write_at(0, &whole)?;
    }
    Ok(())
}

/// Whether nobody has written to the database in `file`: it has the first page of a new one and no other, or what a crash has left
/// of that. Of a file without a whole page that is not known: it may have lost what was in it.
///
/// # Errors
/// When the file cannot be read.
pub fn is_unwritten(file: &PageFile, page_size: u32) -> std::io::Result<bool> {
    let has_one_page = file.len()? == u64::from(page_size);
    Ok(has_one_page && first_page_state(file, &blank_page(page_size))? != FirstPage::Written)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]
    use super::*;

    /// What a crash leaves of the page is made whole; a page that a transaction has written, and a longer file, stay as
    /// they are.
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
