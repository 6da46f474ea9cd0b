//! Page accounting during validation: which pages are in use, and which problems were found.

use std::collections::HashMap;

use super::source::Opened;
use super::utf8::InvalidTexts;
use super::{Problem, Report};
use crate::error::Error;
use crate::format::{Header, lock_byte_page};

/// Maximum number of reported problems. Validation stops when it is reached.
pub const MAX_PROBLEMS: usize = 100;

pub(super) struct PageUsage<'a> {
    source: Opened<'a>,
    pub header: Header,
    /// The number of pages in the database.
    pub pages: u32,
    /// One bit per page, set when the page is claimed.
    pub used: Vec<u64>,
    problems: Vec<Problem>,
    pub trees: u32,
    pub tree_pages: u32,
    pub overflow_pages: u32,
    pub free_pages: u32,
    /// The invalid strings found so far, if strings are checked.
    pub texts: Option<InvalidTexts>,
    /// The used lengths of freelist and overflow pages, if they are collected for [`Unused`](super::Unused).
    pub prefixes: Option<HashMap<u32, usize>>,
}

impl<'a> PageUsage<'a> {
    /// Starts with the header and the page count that `read_header` accepts.
    pub(super) fn new(
        source: Opened<'a>,
        read_header: fn(&Opened<'_>) -> Result<(Header, u32), Error>,
    ) -> Result<PageUsage<'a>, Error> {
        let (header, pages) = read_header(&source)?;
        Ok(PageUsage {
            source,
            header,
            pages,
            used: vec![0; pages as usize / 64 + 1],
            problems: Vec::new(),
            trees: 0,
            tree_pages: 0,
            overflow_pages: 0,
            free_pages: 0,
            texts: None,
            prefixes: None,
        })
    }

    /// Returns the usable size of a page.
    pub(super) fn usable(&self) -> usize {
        self.header.usable_bytes() as usize
    }

    pub(super) fn lock_byte_page(&self) -> u64 {
        lock_byte_page(self.header.page_size)
    }

    pub(super) fn problem(&mut self, page: u32, description: impl Into<String>) {
        if !self.is_full() {
            self.problems.push(Problem {
                page,
                description: description.into(),
            });
        }
    }

    /// Returns whether [`MAX_PROBLEMS`] was reached.
    pub(super) fn is_full(&self) -> bool {
        self.problems.len() >= MAX_PROBLEMS
    }

    /// Records that the page `from` refers to `page` as `role`. If `page` is invalid or already in use, reports a
    /// problem in `from` and returns `false`.
    pub(super) fn claim(&mut self, page: u32, from: u32, role: &str) -> bool {
        let reason = if page == 0 || page > self.pages {
            "is not in the database"
        } else if u64::from(page) == self.lock_byte_page() {
            "is the lock-byte page"
        } else {
            let word = self.used.get_mut(page as usize / 64);
            let bit = 1 << (page % 64);
            match word {
                Some(word) if *word & bit == 0 => {
                    *word |= bit;
                    return true;
                }
                _ => "is already in use",
            }
        };
        self.problem(from, format!("page {page}, referenced as {role}, {reason}"));
        false
    }

    /// Records that only the first `bytes` of a freelist or overflow page are used.
    pub(super) fn note_prefix(&mut self, page: u32, bytes: usize) {
        if let Some(prefixes) = &mut self.prefixes {
            prefixes.insert(page, bytes);
        }
    }

    /// Reads the usable bytes of `page` into `buf`. Bytes beyond the end of the file read as zeros.
    pub(super) fn read(&self, page: u32, buf: &mut Vec<u8>) -> Result<(), Error> {
        buf.clear();
        buf.resize(self.usable(), 0);
        self.read_at(page, 0, buf)
    }

    /// Reads from offset `at` in `page`.
    pub(super) fn read_at(&self, page: u32, at: u64, buf: &mut [u8]) -> Result<(), Error> {
        let position = u64::from(page.saturating_sub(1)) * u64::from(self.header.page_size);
        self.source.read_at(position + at, buf).map(drop)
    }

    /// Reports unused pages, but only if there is no other problem: the descendants of a corrupt page would all appear
    /// unused.
    pub(super) fn unused(&mut self) {
        if !self.problems.is_empty() {
            return;
        }
        let unused: Vec<u32> = self.unused_pages().take(MAX_PROBLEMS).collect();
        for page in unused {
            self.problem(page, "it is never used");
        }
    }

    /// Returns the pages that were not claimed.
    pub(super) fn unused_pages(&self) -> impl Iterator<Item = u32> {
        let lock_byte_page = self.lock_byte_page();
        (1..=self.pages).filter(move |page| {
            let word = self.used.get(*page as usize / 64);
            let word = word.copied().unwrap_or_default();
            word & (1 << (page % 64)) == 0 && u64::from(*page) != lock_byte_page
        })
    }

    /// Returns whether no problem was found so far.
    pub(super) fn is_sound(&self) -> bool {
        self.problems.is_empty()
    }

    pub(super) fn report(self) -> Report {
        Report {
            header: self.header,
            pages: self.pages,
            trees: self.trees,
            tree_pages: self.tree_pages,
            overflow_pages: self.overflow_pages,
            free_pages: self.free_pages,
            problems: self.problems,
        }
    }
}
