//! Operations on a connection's page cache and its position in the WAL.

use std::cell::Cell;
use std::ops::RangeInclusive;
use std::sync::Arc;

use ferrolite_wal::view::{FRAME_HEADER_BYTES, WAL_HEADER_BYTES, WalView};
use limbo_core::{Buffer, PageRef, Pager, Result};

use super::{UNLIMITED_PAGES, lost};
use crate::engine::io::from_view;

/// The offset of the page count in the first page.
const PAGE_COUNT_OFFSET: usize = 28;

thread_local! {
    static IS_REPLAYING: Cell<bool> = const { Cell::new(false) };
}

/// The last frame of the connection's snapshot, including those that it has spilled.
pub(super) fn last_frame(pager: &Pager) -> u64 {
    pager.wal_pos().1
}

fn cached(pager: &Pager, page_no: u32) -> Result<Option<PageRef>> {
    let page = pager.cache_get(page_no as usize)?;
    Ok(page.filter(|page| page.is_loaded()))
}

/// The size of the database in pages, if the first page is cached. Reading that page could cause a spill.
pub(super) fn count(pager: &Pager) -> Result<Option<u32>> {
    let first = cached(pager, 1)?;
    Ok(first.map(|page| page.get_contents().read_u32_no_offset(PAGE_COUNT_OFFSET)))
}

pub(super) fn dirty_first(pager: &Pager) -> Result<()> {
    let first = cached(pager, 1)?.ok_or_else(|| lost("the first page is not cached"))?;
    pager.add_dirty(&first)
}

pub(super) fn is_first_dirty(pager: &Pager) -> Result<bool> {
    Ok(cached(pager, 1)?.is_some_and(|page| page.is_dirty()))
}

/// Lists the first page, and the pages whose changes are only in the cache. The cache itself cannot be listed.
pub(super) fn unwritten(pager: &Pager, page_count: u32) -> Result<Vec<u32>> {
    let mut pages = vec![1];
    for page_no in 2..=page_count {
        if let Some(page) = pager.cache_get(page_no as usize)?
            && page.is_dirty()
            && !page.is_spilled()
        {
            pages.push(page_no);
        }
    }
    Ok(pages)
}

/// Adds the [`unwritten`] pages to the journal of the newest savepoint, and returns them.
pub(super) fn journal_unwritten(pager: &Pager, page_count: u32) -> Result<Vec<u32>> {
    let pages = unwritten(pager, page_count)?;
    for page_no in &pages {
        if let Some(page) = cached(pager, *page_no)? {
            pager.subjournal_page_if_required(&page)?;
        }
    }
    Ok(pages)
}

/// Sets the size of the cache, or a larger one if more pages than that cannot be evicted.
pub(super) fn resize(pager: &Pager, pages: usize) {
    let resize = |pages| pager.change_page_cache_size(pages).ok();
    // The type of the result is private to the engine. This size always succeeds.
    let done = resize(UNLIMITED_PAGES);
    let mut pages = pages;
    while pages < UNLIMITED_PAGES && resize(pages) != done {
        pages *= 2;
    }
}

/// Pages that were taken out of a cache.
pub(super) struct Detached(Vec<(PageRef, Arc<Buffer>)>);

impl Detached {
    /// Takes those of `pages` that are cached, and empties the cache and the set of dirty pages.
    pub(super) fn take(pager: &Pager, mut pages: Vec<u32>) -> Result<Self> {
        pages.sort_unstable();
        pages.dedup();
        let mut taken = Vec::with_capacity(pages.len());
        for page_no in pages {
            if let Some(page) = cached(pager, page_no)? {
                let buffer = page.get().buffer().cloned();
                taken.push((page, buffer.ok_or_else(|| lost("a page has no buffer"))?));
            }
        }
        // This detaches the buffers from their pages.
        pager.clear_page_cache(true);
        Ok(Self(taken))
    }

    /// Puts the pages into the cache as dirty pages.
    pub(super) fn put_back(self, pager: &Pager) -> Result<()> {
        for (page, buffer) in self.0 {
            page.get().set_buffer(buffer);
            page.set_dirty();
            pager.upsert_page_in_cache(page.get().id(), Arc::clone(&page), true)?;
            pager.add_dirty(&page)?;
        }
        Ok(())
    }
}

/// Fills `bytes` from the start of a frame.
fn read_frame(view: &WalView, frame: u64, bytes: &mut [u8]) -> Result<()> {
    let frame_bytes = FRAME_HEADER_BYTES as u64 + u64::from(view.page_size());
    let read = view.read_at(WAL_HEADER_BYTES as u64 + (frame - 1) * frame_bytes, bytes);
    match read.map_err(|error| from_view(&error))? == bytes.len() {
        true => Ok(()),
        false => Err(lost("a frame is missing")),
    }
}

/// Returns the page number of a frame, or 0 if it is not indexed.
fn of_frame(view: &WalView, frame: u64) -> Result<u32> {
    let mut bytes = [0; 4];
    read_frame(view, frame, &mut bytes).map(|()| u32::from_be_bytes(bytes))
}

/// Returns the page number of each frame.
pub(super) fn of_frames(view: &WalView, frames: RangeInclusive<u64>) -> Result<Vec<u32>> {
    frames.map(|frame| of_frame(view, frame)).collect()
}

pub(super) fn are_indexed(view: &WalView, frames: RangeInclusive<u64>) -> Result<bool> {
    for frame in frames {
        if of_frame(view, frame)? == 0 {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether this thread writes frames that the view already has.
pub(crate) fn is_replaying() -> bool {
    IS_REPLAYING.get()
}

/// Advances a connection that has rewound the WAL to frame `last` again.
pub(super) fn replay(pager: &Pager, view: &WalView, last: u64) -> Result<()> {
    struct Replaying;

    impl Drop for Replaying {
        fn drop(&mut self) {
            IS_REPLAYING.set(false);
        }
    }

    IS_REPLAYING.set(true);
    let _replaying = Replaying;
    let mut bytes = vec![0; FRAME_HEADER_BYTES + view.page_size() as usize];
    for frame in last_frame(pager) + 1..=last {
        read_frame(view, frame, &mut bytes)?;
        pager.wal_insert_frame(frame, &bytes)?;
    }
    Ok(())
}
