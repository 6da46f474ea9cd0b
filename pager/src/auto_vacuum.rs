//! Conversion of an auto-vacuum database to an ordinary one.
//!
//! An auto-vacuum database has a pointer map: pages that record the type and parent of every other page, so that SQLite
//! can move pages and shrink the file in place. An engine that changes the database without maintaining the map
//! corrupts it. All other pages are the same as in an ordinary database, so the conversion moves the map's pages to the
//! freelist and clears two header fields.
//!
//! The freed pages are prepended to the freelist. The first becomes a trunk page that lists the following pages and
//! points to the previous first trunk. Section numbers refer to
//! [Database File Format](https://www.sqlite.org/fileformat2.html).

use crate::format::{POINTER_MAP_ENTRY_BYTES, RawHeader, lock_byte_page, offset};

/// Number of entries left unused at the end of a trunk page, for compatibility with old SQLite versions (section 1.5).
const UNUSED_ENTRIES: usize = 6;

/// Returns whether the database header declares a pointer map.
#[must_use]
pub fn has_pointer_map(first_page: &[u8]) -> bool {
    let header = RawHeader::new(first_page);
    header.largest_root_page() != 0 || header.incremental_vacuum()
}

/// Clears the header fields that declare a pointer map. `at` is the offset of `bytes` in the database file.
pub fn hide_pointer_map(at: u64, bytes: &mut [u8]) {
    let Ok(at) = usize::try_from(at) else {
        return;
    };
    let fields = [offset::LARGEST_ROOT_PAGE, offset::INCREMENTAL_VACUUM];
    for place in fields.into_iter().flat_map(|field| field..field + 4) {
        if let Some(byte) = place.checked_sub(at).and_then(|place| bytes.get_mut(place)) {
            *byte = 0;
        }
    }
}

/// Returns the pointer map pages of a database with `pages` pages and `usable_bytes` per page (section 1.8).
#[must_use]
pub fn pointer_map_pages(page_size: u32, usable_bytes: u32, pages: u32) -> Vec<u32> {
    let lock_byte_page = lock_byte_page(page_size);
    let stride = usize::try_from(usable_bytes / POINTER_MAP_ENTRY_BYTES).unwrap_or(usize::MAX) + 1;
    (2..=u64::from(pages))
        .step_by(stride)
        .map(|page| page + u64::from(page == lock_byte_page))
        .filter_map(|page| u32::try_from(page).ok())
        .filter(|page| *page <= pages)
        .collect()
}

/// The pages that move to the freelist when a database drops its pointer map.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FreedPages {
    /// In ascending order.
    pages: Vec<u32>,
    /// The previous first trunk page.
    next: u32,
    page_size: usize,
}

impl FreedPages {
    /// Frees `pages`, which must be otherwise unused, and removes the pointer map from the header in `first_page`.
    pub fn new(first_page: &mut [u8], mut pages: Vec<u32>) -> Self {
        pages.sort_unstable();
        pages.dedup();
        let next = RawHeader::new(first_page).first_freelist_trunk();
        hide_pointer_map(0, first_page);
        if let Some(first) = pages.first() {
            let freed = u32::try_from(pages.len()).unwrap_or(u32::MAX);
            let count = RawHeader::new(first_page)
                .freelist_pages()
                .saturating_add(freed);
            for (field, value) in [
                (offset::FIRST_FREELIST_TRUNK, *first),
                (offset::FREELIST_PAGES, count),
            ] {
                if let Some(field) = first_page.get_mut(field..field + 4) {
                    field.copy_from_slice(&value.to_be_bytes());
                }
            }
        }
        Self {
            pages,
            next,
            page_size: first_page.len(),
        }
    }

    /// Returns the freed pages in ascending order.
    #[must_use]
    pub fn pages(&self) -> &[u32] {
        &self.pages
    }

    /// Returns the new content of page `page_no`, or `None` if it is not one of the freed pages.
    #[must_use]
    pub fn image(&self, page_no: u32) -> Option<Vec<u8>> {
        let nth = self.pages.binary_search(&page_no).ok()?;
        let mut image = vec![0; self.page_size];
        let leaves = self.page_size / 4 - 2 - UNUSED_ENTRIES;
        if nth % (leaves + 1) == 0 {
            let after = self.pages.get(nth + 1..).unwrap_or_default();
            let (mine, others) = after.split_at(after.len().min(leaves));
            let next = others.first().copied().unwrap_or(self.next);
            let count = u32::try_from(mine.len()).unwrap_or(0);
            let numbers = [next, count].into_iter().chain(mine.iter().copied());
            for (field, number) in image.chunks_exact_mut(4).zip(numbers) {
                field.copy_from_slice(&number.to_be_bytes());
            }
        }
        Some(image)
    }
}
