//! Validation of the pointer map of an auto-vacuum database (section 1.8), which records the type and parent of every
//! page.

use super::page_usage::PageUsage;
use crate::auto_vacuum::pointer_map_pages;
use crate::error::Error;
use crate::format::POINTER_MAP_ENTRY_BYTES;

/// A pointer map entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Pointer {
    /// The root of a b-tree.
    Root,
    /// A freelist page.
    Free,
    /// The first page of an overflow chain, with the page that contains its cell.
    FirstOverflow(u32),
    /// A later page of an overflow chain, with its predecessor.
    Overflow(u32),
    /// A non-root b-tree page, with its parent.
    Tree(u32),
}

impl Pointer {
    fn fields(self) -> (u8, u32) {
        match self {
            Pointer::Root => (1, 0),
            Pointer::Free => (2, 0),
            Pointer::FirstOverflow(parent) => (3, parent),
            Pointer::Overflow(parent) => (4, parent),
            Pointer::Tree(parent) => (5, parent),
        }
    }
}

/// Claims the pages of the pointer map, if there is one.
pub(super) fn claim(usage: &mut PageUsage<'_>) {
    if !usage.header.is_auto_vacuum() {
        if usage.header.incremental_vacuum {
            usage.problem(1, "incremental vacuum without auto-vacuum");
        }
        return;
    }
    let (page_size, usable) = (usage.header.page_size, usage.header.usable_bytes());
    for page in pointer_map_pages(page_size, usable, usage.pages) {
        usage.claim(page, 1, "part of the pointer map");
    }
}

/// Checks the entry of `page`, which must be a valid page number, if there is a pointer map.
pub(super) fn expect(usage: &mut PageUsage<'_>, page: u32, pointer: Pointer) -> Result<(), Error> {
    // Page 1 has no entry.
    let Some(after) = page
        .checked_sub(2)
        .filter(|_| usage.header.is_auto_vacuum())
    else {
        return Ok(());
    };
    // The distance between two pointer map pages.
    let stride = usage.header.usable_bytes() / POINTER_MAP_ENTRY_BYTES + 1;
    let mut map = after - after % stride + 2;
    if u64::from(map) == usage.lock_byte_page() {
        map += 1;
    }
    let Some(position) = page.checked_sub(map + 1) else {
        usage.problem(page, "it occupies the position of a pointer map page");
        return Ok(());
    };
    let mut entry = [0; POINTER_MAP_ENTRY_BYTES as usize];
    let at = position * POINTER_MAP_ENTRY_BYTES;
    usage.read_at(map, at.into(), &mut entry)?;
    let [kind, parent @ ..] = entry;
    let parent = u32::from_be_bytes(parent);
    if (kind, parent) != pointer.fields() {
        usage.problem(
            map,
            format!("the pointer map has type {kind} and parent {parent} for page {page}, expected {pointer:?}"),
        );
    }
    Ok(())
}
