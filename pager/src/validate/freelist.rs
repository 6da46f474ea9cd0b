//! Validation of the freelist (section 1.5): a chain of trunk pages, each of which lists unused leaf pages.

use super::page_usage::PageUsage;
use super::pointer_map::{self, Pointer};
use crate::error::Error;
use crate::format::u32_at;

pub(super) fn walk(usage: &mut PageUsage<'_>) -> Result<(), Error> {
    let mut trunk = usage.header.first_freelist_trunk;
    let mut from = 1;
    let mut bytes = Vec::new();
    while trunk != 0 && !usage.is_full() {
        // A cycle ends here, because a page can be claimed only once.
        if !usage.claim(trunk, from, "part of the free list") {
            return Ok(());
        }
        usage.free_pages += 1;
        pointer_map::expect(usage, trunk, Pointer::Free)?;
        usage.read(trunk, &mut bytes)?;
        let next = u32_at(&bytes, 0).unwrap_or_default();
        let leaves = u32_at(&bytes, 4).unwrap_or_default() as usize;
        if leaves > usage.usable() / 4 - 2 {
            usage.problem(
                trunk,
                format!("a free-list page cannot list {leaves} pages"),
            );
            return Ok(());
        }
        usage.note_prefix(trunk, 8 + leaves * 4);
        for leaf in 0..leaves {
            let leaf = u32_at(&bytes, 8 + leaf * 4).unwrap_or_default();
            if usage.claim(leaf, trunk, "free") {
                usage.free_pages += 1;
                pointer_map::expect(usage, leaf, Pointer::Free)?;
            }
        }
        (from, trunk) = (trunk, next);
    }
    if usage.free_pages != usage.header.freelist_pages {
        let (found, said) = (usage.free_pages, usage.header.freelist_pages);
        usage.problem(
            1,
            format!("the free list has {found} pages, but the header declares {said}"),
        );
    }
    Ok(())
}
