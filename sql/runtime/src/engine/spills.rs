//! Bounds the memory of a large transaction, and of its commit.
//!
//! When its cache is full, the engine *spills* dirty pages: it writes them to the WAL as frames, and evicts them. It
//! then keeps two things that grow with the transaction. Every large transaction spills, however it began and however
//! it will commit, so both are handled here, while a spill is written:
//!
//! - **The dirty set** keeps the spilled pages. The commit would read them all back and write them again, with two copies
//!   of each in memory. That is unnecessary, because a commit frame also commits the frames before it. They are therefore
//!   [removed from the set](forget_spilled).
//! - **The frame index** takes over 100 bytes per page. The engine fills it when a write completes. It is given another
//!   completion instead, and the view stores the pages [unindexed](WalView::write_unindexed_frame).
//!
//! What the commit still needs is charged to the node's account, while the transaction can be refused.

use std::sync::Arc;

use ferrolite_memory::{Charge, Purpose};
use ferrolite_pager::format::RawHeader;
use ferrolite_wal::view::{FRAME_HEADER_BYTES, ViewError, WAL_HEADER_BYTES, WalView};
use limbo_core::{Buffer, Connection, LimboError, PageRef, Pager, Result};

use super::reader;
use crate::budget;

/// A transaction is large once it has spilled this much, or the view's memory limit if that is lower.
const LARGE_BYTES: u64 = 4 << 20;
/// The cache cannot be listed, so each page of the database is looked up. In a large database, the dirty set is
/// therefore reduced less often, which keeps that cost in proportion.
const LOOKUPS_PER_FRAME: u64 = 512;
/// The pages that are spilled between two reductions take at most this fraction of the node's memory.
const MEMORY_FRACTION: u64 = 32;
/// The size of an entry in the engine's frame index.
const INDEX_BYTES: u64 = 128;

/// A write of frames by which the engine spills pages.
pub(super) struct Spill<'a> {
    view: &'a Arc<WalView>,
    connection: Arc<Connection>,
    pages: Vec<PageRef>,
    /// The number of frames in the WAL before this write, and how many of them belong to the transaction.
    last_frame: u64,
    spilled: u64,
}

impl<'a> Spill<'a> {
    /// Recognizes a spill: the writer has pinned all of its pages, and no frame commits.
    pub(super) fn of(view: &'a Arc<WalView>, pos: u64, frames: &[Arc<Buffer>]) -> Option<Self> {
        let page_of = |frame: &Arc<Buffer>| match frame.as_slice().first_chunk::<8>()? {
            &[a, b, c, d, 0, 0, 0, 0] => Some(u32::from_be_bytes([a, b, c, d])),
            _ => None,
        };
        page_of(frames.last()?)?;
        let connection = reader::writer(view)?;
        let pager = connection.get_pager();
        let (_, last_frame) = pager.wal_pos();
        let pinned = |frame| {
            let page_no = page_of(frame).filter(|page_no| *page_no > 1)?;
            let page = pager.cache_get(page_no as usize).ok()??;
            page.is_pinned().then_some(page)
        };
        (pos == position_after(view, last_frame)).then_some(Self {
            pages: frames.iter().map(pinned).collect::<Option<_>>()?,
            spilled: last_frame.checked_sub(view.committed_frames())?,
            view,
            connection,
            last_frame,
        })
    }

    /// Runs before the frames are written. `charge` covers the transaction until it has ended.
    pub(super) fn prepare(&self, charge: &mut Option<Charge>) -> Result<()> {
        let pager = self.connection.get_pager();
        let (batch, page_size) = (self.pages.len() as u64, u64::from(self.view.page_size()));
        let limit_bytes = (charge.as_ref()).map_or(u64::MAX, |it| it.account().limit_bytes());
        let interval = (u64::from(page_count(&pager)?) / LOOKUPS_PER_FRAME)
            .min(limit_bytes / MEMORY_FRACTION / page_size)
            .next_power_of_two();
        // The commit reads the spilled pages in the dirty set, and copies them and the cached ones into frames.
        let dirty = self.spilled.min(interval.max(large_frames(self.view))) + batch;
        let indexes = self.view.indexed_frames() * INDEX_BYTES + self.view.memory_bytes();
        let bytes = (2 * dirty + batch) * page_size;
        budget::grow_charge(charge, Purpose::Commits, indexes, bytes)?;
        if self.is_large() && (self.spilled + batch) / interval > self.spilled / interval {
            forget_spilled(&pager, self.view)?;
        }
        Ok(())
    }

    fn is_large(&self) -> bool {
        self.spilled >= large_frames(self.view)
    }

    /// Writes the frames unindexed. Returns `false` if they must be written in the usual way.
    pub(super) fn write_unindexed(&self, frames: &[Arc<Buffer>]) -> Result<bool, ViewError> {
        let view = self.view;
        if !self.is_large() || !view.accepts_unindexed_frames() || !reader::is_only(view) {
            return Ok(false);
        }
        for (before, frame) in (self.last_frame..).zip(frames) {
            view.write_unindexed_frame(position_after(view, before), frame.as_slice())?;
        }
        // The engine evicts only pages that have a frame number. The epoch matters only to a connection that checkpoints.
        for (frame_no, page) in (self.last_frame + 1..).zip(&self.pages) {
            page.set_wal_tag(frame_no, 0);
        }
        Ok(true)
    }
}

fn large_frames(view: &WalView) -> u64 {
    (view.memory_limit_bytes().min(LARGE_BYTES) / u64::from(view.page_size())).max(1)
}

/// Returns the position in the WAL of the frame that follows the first `frames` frames.
fn position_after(view: &WalView, frames: u64) -> u64 {
    WAL_HEADER_BYTES as u64 + frames * (FRAME_HEADER_BYTES as u64 + u64::from(view.page_size()))
}

/// Returns the database's first page, which the engine never evicts. Reading it through the engine could spill again.
fn first_page(pager: &Pager) -> Result<Option<PageRef>> {
    Ok(pager.cache_get(1)?.filter(|page| page.is_loaded()))
}

fn page_count(pager: &Pager) -> Result<u32> {
    let count = |page: PageRef| RawHeader::new(page.get().as_ptr()).database_pages();
    Ok(first_page(pager)?.map_or(0, count))
}

/// Makes sure that the commit of a large transaction reads no page.
pub fn prepare_commit(connection: &Connection, view: &Arc<WalView>) -> Result<()> {
    let pager = connection.get_pager();
    let is_large = || pager.wal_pos().1 >= view.committed_frames() + large_frames(view);
    match pager.holds_write_lock() && is_large() {
        true => forget_spilled(&pager, view),
        false => Ok(()),
    }
}

/// Reduces the dirty set to the pages whose latest image is not in the WAL. The transaction must have written a frame.
///
/// This writes nothing, changes no page and moves no cursor, so it is possible in the middle of an instruction. A rollback to
/// a savepoint restores pages from its journal and marks them dirty; the frames of the other pages precede the savepoint and
/// remain. After an error the transaction must be rolled back.
fn forget_spilled(pager: &Pager, view: &Arc<WalView>) -> Result<()> {
    let Some(first_page) = first_page(pager)? else {
        return Ok(());
    };
    // An empty dirty set would produce no commit frame.
    pager.add_dirty(&first_page)?;
    let (mut dirty, mut spilled) = (Vec::new(), Vec::new());
    for page_no in 1..=page_count(pager)? {
        match pager.cache_get(page_no as usize)? {
            Some(page) if !page.is_dirty() => {}
            Some(page) if page.is_spilled() => spilled.push((page.wal_tag_pair(), page)),
            Some(page) => dirty.push(page),
            None => {}
        }
    }
    // A commit frame empties the set. If its number is that of an existing frame, the engine only compares their pages.
    let (_, last_frame) = pager.wal_pos();
    let mut frame = vec![u8::MAX; FRAME_HEADER_BYTES + view.page_size() as usize];
    let page = frame.get_mut(FRAME_HEADER_BYTES..).unwrap_or_default();
    let pos = position_after(view, last_frame - 1) + FRAME_HEADER_BYTES as u64;
    let unread = |error: ViewError| LimboError::InternalError(error.to_string());
    let read = view.read_in_snapshot(pos, || Some(last_frame), page);
    read.map_err(unread)?;
    budget::unstoppable(|| pager.wal_insert_frame(last_frame, &frame))?;
    for ((frame_no, epoch), page) in spilled {
        page.clear_spilled();
        page.set_wal_tag(frame_no, epoch);
    }
    for page in dirty {
        // The cache still counts the page as dirty, and must not be told again.
        page.set_dirty();
        pager.add_dirty(&page)?;
    }
    Ok(())
}
