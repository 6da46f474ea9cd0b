//! Scrubbing: finds corrupt pages before they are needed.
//!
//! A page that is never read can become corrupt on one node after another, until no good copy is left. The [`Scrubber`]
//! prevents this by reading all pages incrementally. It has no thread or clock: each call of [`next`](Scrubber::next)
//! checks a given number of pages and remembers the position. The caller sets the pace and handles the findings.
//!
//! A round visits the databases in name order, page by page. Databases may be created, dropped or extended during a
//! round; an extended one is read to its new end. Unverified pages are *adopted*: their current checksums are recorded,
//! so that later corruption is detected.
//!
//! ```
//! use std::sync::Arc;
//! use ferrolite_pager::{CheckpointMark, PageFile, Scrubber, write_transaction_at};
//! use ferrolite_wal::backend::MemBackend;
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let dir = tempfile::tempdir()?;
//! let path = dir.path().join("app.sqlite");
//! let mark = Arc::new(CheckpointMark::open(&MemBackend::new())?);
//! let file = Arc::new(PageFile::open_checked(&path, 512, Arc::clone(&mark))?);
//! let (one, two) = ([1; 512], [2; 512]);
//! mark.begin(7)?;
//! write_transaction_at(&file, 512, [(1, &one[..]), (2, &two[..])].into_iter(), 2, 7)?;
//! file.sync()?;
//!
//! // Corrupt page 2 on disk.
//! std::fs::write(&path, [vec![1; 512], vec![2; 511], vec![3]].concat())?;
//!
//! // Scrub one page at a time.
//! let files = [("app".to_owned(), Arc::clone(&file))];
//! let mut scrubber = Scrubber::new();
//! assert!(scrubber.next(&files, 1)?.rot.is_empty());
//! let found = scrubber.next(&files, 1)?;
//! assert_eq!((found.rot[0].0.as_str(), found.rot[0].1.page_no), ("app", 2));
//!
//! // Repair the page with another node's copy.
//! file.repair(2, &two, 7)?;
//! assert_eq!(file.read_page(2)?.bytes, two);
//! # Ok(())
//! # }
//! ```

use std::sync::Arc;

use crate::corruption::CorruptPage;
use crate::error::Error;
use crate::page_file::PageFile;

/// Checks all pages of all databases in repeated rounds. See the [module documentation](self).
#[derive(Debug, Clone, Default)]
pub struct Scrubber {
    /// Scrubbing continues with the first database whose name is at least this.
    database: String,
    /// Number of pages of that database that were already checked.
    done_pages: u32,
    rounds: u64,
}

/// The result of one scrubbing step.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ScrubReport {
    /// The corrupt pages, each with the name of its database.
    pub rot: Vec<(String, CorruptPage)>,
    /// The number of pages checked.
    pub pages: u32,
    /// The number of pages adopted.
    pub adopted: u32,
    /// Whether this step ended the round. The next call starts a new one.
    pub ends_round: bool,
}

impl Scrubber {
    /// Creates a scrubber at the start of its first round.
    #[must_use]
    pub fn new() -> Scrubber {
        Scrubber::default()
    }

    /// Returns the number of completed rounds.
    #[must_use]
    pub fn rounds(&self) -> u64 {
        self.rounds
    }

    /// Checks up to `budget_pages` further pages, and stops at the end of a round. `files` contains the names and
    /// checked files of all databases, in any order.
    ///
    /// # Errors
    /// Returns [`Error::Io`] if the checksums or an unverified page cannot be read; the next call continues after that
    /// page. Returns [`Error::Refused`] if a file is unchecked.
    pub fn next(
        &mut self,
        files: &[(String, Arc<PageFile>)],
        budget_pages: u32,
    ) -> Result<ScrubReport, Error> {
        let first_from = |from: &str| {
            let rest = files.iter().filter(|(name, _)| name.as_str() >= from);
            Ok(rest.min_by(|(a, _), (b, _)| a.cmp(b)).cloned())
        };
        self.next_of(first_from, budget_pages)
    }

    /// Like [`next`](Self::next), but opens files on demand. `first_from` returns the first database whose name is
    /// greater than or equal to its argument.
    ///
    /// # Errors
    /// Returns the errors of `first_from`. See also [`next`](Self::next).
    pub fn next_of(
        &mut self,
        mut first_from: impl FnMut(&str) -> Result<Option<(String, Arc<PageFile>)>, Error>,
        budget_pages: u32,
    ) -> Result<ScrubReport, Error> {
        let mut found = ScrubReport::default();
        let mut present = None;
        while found.pages < budget_pages {
            if present.is_none() {
                present = first_from(&self.database)?;
            }
            let Some((name, file)) = &present else {
                *self = Scrubber {
                    rounds: self.rounds + 1,
                    ..Scrubber::default()
                };
                found.ends_round = true;
                break;
            };
            if *name != self.database {
                self.database.clone_from(name);
                self.done_pages = 0;
            }
            if self.done_pages >= file.pages()? && self.done_pages >= file.known_pages()? {
                // The smallest name after this one.
                self.database.push('\0');
                self.done_pages = 0;
                present = None;
                continue;
            }
            self.done_pages += 1;
            found.pages += 1;
            if let Some(rot) = check_page(file, self.done_pages, &mut found.adopted)? {
                found.rot.push((name.clone(), rot));
            }
        }
        Ok(found)
    }
}

/// Verifies a page, or adopts it if it has no checksum.
fn check_page(
    file: &PageFile,
    page_no: u32,
    adopted: &mut u32,
) -> Result<Option<CorruptPage>, Error> {
    match file.read_page(page_no) {
        Ok(page) => {
            if page.sum.is_none() && file.adopt(page_no)? {
                *adopted += 1;
            }
            Ok(None)
        }
        Err(Error::Rot(rot)) => Ok(Some(rot)),
        // The file was truncated in the meantime.
        Err(Error::Refused { .. }) => Ok(None),
        Err(error) => match file.page_checksum(page_no)? {
            // An unreadable page needs the same repair as a corrupt one.
            Some(known) => Ok(Some(CorruptPage {
                path: file.path().display().to_string(),
                page_no,
                index: known.index,
                expected: known.sum,
                found: None,
            })),
            None => Err(error),
        },
    }
}
