//! Keeps the pages that a transaction has spilled out of its commit.
//!
//! A page stays in the engine's dirty set after it has been spilled to the WAL and evicted. The commit reads all such
//! pages back and writes them again, with two copies of each in memory at once. That is unnecessary, because a commit
//! frame also commits the frames before it. The engine's `cacheflush` is no remedy: it retains each page that it writes.
//!
//! [`exclude_from_commit`] reduces the dirty set to the dirty pages in the cache. It writes nothing and changes no page,
//! so the transaction may still fail or continue. A rollback to a savepoint restores the pages that have changed since
//! then from its journal and marks them dirty; the frames of the other excluded pages precede the savepoint and remain.

use ferrolite_wal::view::WalView;
use limbo_core::{IOExt, LimboError, Pager, Result};

/// A transaction that has spilled less than this commits in the usual way.
const MIN_SPILLED_BYTES: u64 = 8 << 20;
/// The cache cannot be listed, so each page of the database is looked up. This keeps that cost in proportion.
const MAX_LOOKUPS_PER_FRAME: u64 = 1024;

/// Removes the evicted pages of a large transaction from the dirty set.
///
/// All cursors of the connection lose their position. After an error the transaction must be rolled back.
pub(crate) fn exclude_from_commit(pager: &Pager, view: &WalView) -> Result<()> {
    if !pager.holds_write_lock() {
        return Ok(());
    }
    // The staged frames may include those of a transaction that was rolled back.
    let committed = view.frame_count().saturating_sub(view.staged_frames());
    let (_, last_frame) = pager.wal_pos();
    let spilled = last_frame.saturating_sub(committed);
    if spilled * u64::from(view.page_size()) < MIN_SPILLED_BYTES {
        return Ok(());
    }
    // An empty dirty set would produce no commit frame. This adds the first page, which is never evicted.
    let dirty_header = || pager.with_header_mut(|header| header.database_size.get());
    let page_count = pager.io.block(dirty_header)?;
    if u64::from(page_count) > spilled * MAX_LOOKUPS_PER_FRAME {
        return Ok(());
    }
    let mut dirty = Vec::new();
    for page_no in 1..=page_count as usize {
        if let Some(page) = pager.cache_get(page_no)?.filter(|page| page.is_dirty()) {
            let unloaded = || LimboError::InternalError("a dirty page is not loaded".to_owned());
            let buffer = page.get().buffer().cloned().ok_or_else(unloaded)?;
            dirty.push((page_no, page, buffer));
        }
    }
    // This is the only way to empty the dirty set. It also detaches the buffers from their pages.
    pager.clear_page_cache(true);
    for (page_no, page, buffer) in dirty {
        page.get().set_buffer(buffer);
        page.set_dirty();
        pager.upsert_page_in_cache(page_no, page.clone(), true)?;
        pager.add_dirty(&page)?;
    }
    Ok(())
}
