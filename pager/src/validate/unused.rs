//! The bytes of a database that belong to no row, and may still hold deleted ones.

use std::collections::HashMap;
use std::fs::OpenOptions;
use std::path::Path;

use ferrolite_wal::backend::FileExt;

use super::page_usage::PageUsage;
use super::{Source, freelist, header, schema};
use crate::error::Error;
use crate::format::TreePage;

/// From this many pages on, the link at the start of an overflow page can look like the type of a b-tree page.
const AMBIGUOUS_PAGES: u32 = 1 << 25;

/// Locates free pages, the unused bytes of b-tree pages, and the tails of overflow and freelist pages.
///
/// Nothing is unused in a corrupt database, because any byte may help to salvage it.
#[derive(Debug, Default)]
pub struct Unused {
    /// The size of a page without its reserved bytes.
    usable: usize,
    /// One bit per page.
    free: Vec<u64>,
    /// The pages outside the b-trees of which only a prefix is used, with its length.
    prefixes: HashMap<u32, usize>,
}

impl Unused {
    /// Reads every page that is in use.
    ///
    /// # Errors
    /// Returns [`Error::Io`] if reading fails.
    pub fn of_database<S: Source + ?Sized>(source: &S) -> Result<Self, Error> {
        Self::find(source, true)
    }

    /// Reads only the freelist. That suffices for the pages that the engine writes, because it clears a new overflow page.
    ///
    /// # Errors
    /// Returns [`Error::Io`] if reading fails.
    pub fn of_written_pages<S: Source + ?Sized>(source: &S) -> Result<Self, Error> {
        Self::find(source, false)
    }

    fn find<S: Source + ?Sized>(source: &S, reads_trees: bool) -> Result<Self, Error> {
        let mut usage = match PageUsage::new(source.open()?, header::read_any) {
            Err(error) if error.is_not_a_database() => return Ok(Self::default()),
            usage => usage?,
        };
        let has_pointer_map = std::mem::take(&mut usage.header.largest_root_page) != 0;
        usage.prefixes = Some(HashMap::new());
        freelist::walk(&mut usage)?;
        let mut free = usage.used.clone();
        let mut lost = Vec::new();
        if reads_trees || usage.pages >= AMBIGUOUS_PAGES {
            schema::walk(&mut usage)?;
            lost.extend(usage.unused_pages());
        }
        if !usage.is_sound() {
            return Ok(Self::default());
        }
        let usable = usage.usable();
        let mut prefixes = usage.prefixes.take().unwrap_or_default();
        for page in lost {
            if has_pointer_map {
                prefixes.insert(page, usable);
            } else if let Some(word) = free.get_mut(page as usize / 64) {
                *word |= 1 << (page % 64);
            }
        }
        Ok(Self {
            usable,
            free,
            prefixes,
        })
    }

    /// Overwrites the unused bytes of the page `page_no` with zeros.
    pub fn erase(&self, page_no: u32, page: &mut [u8]) {
        let bytes = page.get_mut(..self.usable).unwrap_or_default();
        let word = self.free.get(page_no as usize / 64);
        match self.prefixes.get(&page_no) {
            Some(used) => bytes.get_mut(*used..).unwrap_or_default().fill(0),
            None if word.is_some_and(|word| word & 1 << (page_no % 64) != 0) => bytes.fill(0),
            None => TreePage::erase_unused(bytes, page_no),
        }
    }
}

/// Overwrites the [unused](Unused) bytes of a database file with zeros. The file is not synced.
///
/// # Errors
/// See [`header()`](super::header()). Also returns [`Error::Io`] if writing fails.
pub fn erase_unused(path: &Path) -> Result<(), Error> {
    let (header, pages) = header::read_any(&super::source::open_path(&path.into())?)?;
    let unused = Unused::of_database(path)?;
    let erase = || {
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        let mut stored = vec![0; header.page_size as usize];
        let mut erased = stored.clone();
        for page_no in 1..=pages {
            let at = u64::from(page_no - 1) * u64::from(header.page_size);
            file.read_exact_at(&mut stored, at)?;
            erased.copy_from_slice(&stored);
            unused.erase(page_no, &mut erased);
            if erased != stored {
                file.write_all_at(&erased, at)?;
            }
        }
        Ok(())
    };
    erase().map_err(|error| Error::io("write", path, error))
}
