//! An auto-vacuum database, turned into an ordinary one.
//!
//! SQLite keeps a pointer map in such a database: pages that say of every other page what it is and who points to it, so that
//! pages can be moved and the file be made shorter in place. An engine that changes the database without keeping the map
//! damages it. Without the map there is nothing to keep: the rows, the trees and all other pages are the same. So its pages
//! go to the free list, two fields of the header become zero, and the database is one that never had a map.
//!
//! Freed pages become the beginning of the free list: the first one is a trunk that lists those behind it, and points to what
//! was the first trunk before. Section numbers are those of "Database File Format" at sqlite.org/fileformat2.html.

use crate::format::{POINTER_MAP_ENTRY_BYTES, RawHeader, lock_byte_page, offset};

/// So many of the last entries of a trunk page stay empty, for the sake of old versions of SQLite (section 1.5).
const UNUSED_ENTRIES: usize = 6;

/// Whether the header in a database's first bytes speaks of a pointer map.
#[must_use]
pub fn has_pointer_map(first_page: &[u8]) -> bool {
    let header = RawHeader::new(first_page);
    header.largest_root_page() != 0 || header.incremental_vacuum()
}

/// Makes the header in a database's first bytes one that speaks of no pointer map. `at` is where in the database they begin.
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

/// The pages of the pointer map of a database with `pages` pages, of which `usable_bytes` are SQLite's (section 1.8).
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

/// Pages that go to the free list together, in a database that gives up its pointer map.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FreedPages {
    /// In their order.
    pages: Vec<u32>,
    /// What was the first trunk page.
    next: u32,
    page_size: usize,
}

impl FreedPages {
    /// Frees `pages`, of which the database whose first page this is makes no other use, and takes the pointer map out of its
    /// header.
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

    /// The pages, in their order.
    #[must_use]
    pub fn pages(&self) -> &[u32] {
        &self.pages
    }

    /// What page `page_no` is from now on; `None` if it is not one of these.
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

// Former names, kept for compatibility.
#[doc(hidden)]
pub use self::FreedPages as Freed;
