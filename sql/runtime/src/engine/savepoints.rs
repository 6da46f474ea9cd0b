//! Rollback to a savepoint in linear time and bounded memory.
//!
//! The engine copies each page into a journal before it first changes after a savepoint. That journal is in memory, and a
//! rollback puts all of its pages into the cache, in quadratic time. Most of the copies are redundant: a rollback also
//! rewinds the WAL, which yields the old image of every page that was not *unwritten* (dirty and only in the cache) at the
//! savepoint.
//!
//! So when a transaction starts to spill, its savepoints are *frozen*:
//!
//! 1. All unwritten pages are journaled. The journal is now sufficient, and about as large as the cache.
//! 2. The view, which has one image of each page of a transaction, [keeps the current ones](WalView::keep_images_up_to).
//! 3. A *cover* is opened: a savepoint for a database of no pages, under which the engine journals nothing.
//!
//! Rolling back a cover empties the cache. The engine ends the cover of a statement in place of the statement's own
//! savepoint, which is then [ended here](Savepoints::statement_ended). After ROLLBACK TO, only the pages that were journaled
//! before the freeze [stay in the cache](Savepoints::rolled_back_to).
//!
//! Each later statement still journals pages for its own rollback, and the engine retains them until the outermost
//! savepoint ends. They are [reclaimed](Savepoints::reclaim) from time to time.

mod pages;
mod private;

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

use ferrolite_memory::{Account, Charge, Exhausted, Purpose};
use ferrolite_wal::view::WalView;
use limbo_core::{Buffer, Connection, LimboError, Pager, Result, SavepointMemo};
use parking_lot::Mutex;

use super::io::failure;
use private::PrivatePagers;

pub(super) use pages::is_replaying;
/// The engine converts the names in SQL to lower case, so no statement can refer to this one.
const COVER: &str = "COVER";
/// A freeze looks up each page of the database. It waits for one spilled frame per this many pages, up to
/// [`MAX_DELAY_FRAMES`].
const LOOKUPS_PER_FRAME: u64 = 1024;
const MAX_DELAY_FRAMES: u64 = 1024;
/// The journals of finished statements are reclaimed once they are estimated to be this many times the cache.
const RECLAIMED_CACHES: usize = 4;
/// Only indexed frames can be replayed. Under a named savepoint, a statement therefore spills this many times the cache
/// before it may write others, up to [`MAX_INDEXED_FRAMES`].
const INDEXED_CACHES: u64 = 16;
const MAX_INDEXED_FRAMES: u64 = 16_384;
/// A cache size at which the engine never looks for a page to evict.
const UNLIMITED_PAGES: usize = 1 << 24;

/// The savepoints of one connection.
pub struct Savepoints {
    view: Arc<WalView>,
    cache_pages: AtomicUsize,
    /// Whether `state` differs from its default.
    is_used: AtomicBool,
    /// A rollback has failed midway, so the transaction must not continue.
    is_broken: AtomicBool,
    state: Mutex<State>,
    pub private: PrivatePagers,
}

#[derive(Default)]
struct State {
    /// The named savepoints, oldest first. The frozen ones come first.
    levels: Vec<Level>,
    /// The freeze of the running statement's savepoint.
    statement: Option<Arc<Freeze>>,
    /// Frames that were spilled under a savepoint that is not frozen.
    delayed_frames: u64,
    /// Frames that the running statement has spilled.
    spilled_frames: u64,
    /// The view keeps the images of this many frames.
    kept_frames: u64,
    /// Orders savepoints and freezes.
    clock: u64,
    charge: Option<Charge>,
}

/// A named savepoint.
struct Level {
    /// The engine holds this as long as the savepoint exists.
    memo: Weak<u64>,
    opened_at: u64,
    /// The last frame at the savepoint, if the transaction had begun to write.
    last_frame: Option<u64>,
    freeze: Option<Arc<Freeze>>,
    /// The last frame at its cover, if it has one.
    covered_frame: Option<u64>,
    /// The estimated size of the journal before the savepoint, from there to the cover, and after that.
    outer_pages: usize,
    fixed_pages: usize,
    loose_pages: usize,
}

struct Freeze {
    at: u64,
    last_frame: u64,
    /// The pages that were unwritten, and the first page.
    pages: Vec<u32>,
}

impl Savepoints {
    pub fn new(view: Arc<WalView>) -> Self {
        Self {
            view,
            cache_pages: AtomicUsize::new(0),
            is_used: AtomicBool::new(false),
            is_broken: AtomicBool::new(false),
            state: Mutex::default(),
            private: PrivatePagers::default(),
        }
    }

    /// Records the size to which the cache returns after a rollback.
    pub fn set_cache_pages(&self, pages: usize) {
        self.cache_pages.store(pages, Ordering::Relaxed);
    }

    fn cache_pages(&self) -> usize {
        self.cache_pages.load(Ordering::Relaxed).max(1)
    }

    pub fn is_used(&self) -> bool {
        self.is_used.load(Ordering::Relaxed)
    }

    /// Whether a named savepoint is open.
    pub fn has_named(&self) -> bool {
        self.is_used() && !self.state.lock().levels.is_empty()
    }

    /// Fails if the open transaction must be rolled back.
    pub fn check(&self) -> Result<()> {
        match self.is_broken.load(Ordering::Relaxed) {
            true => Err(failure(
                std::io::ErrorKind::Other,
                "rollback to a savepoint",
            )),
            false => Ok(()),
        }
    }

    /// Makes the transaction fail if `result` is an error.
    fn record(&self, result: Result<()>) {
        if let Err(error) = result {
            log::debug!(error:%; "a savepoint was lost, so its transaction is rolled back");
            self.is_used.store(true, Ordering::Relaxed);
            self.is_broken.store(true, Ordering::Relaxed);
        }
    }

    /// Records a new named savepoint.
    pub(crate) fn opened(&self, connection: &Connection) -> SavepointMemo {
        let pager = connection.get_pager();
        let mut state = self.state.lock();
        self.is_used.store(true, Ordering::Relaxed);
        state.clock += 1;
        let memo = Arc::new(state.clock);
        let outer_pages = state.journaled_pages();
        state.levels.push(Level {
            memo: Arc::downgrade(&memo),
            opened_at: *memo,
            last_frame: pager.holds_write_lock().then(|| pages::last_frame(&pager)),
            freeze: None,
            covered_frame: None,
            outer_pages,
            fixed_pages: 0,
            loose_pages: 0,
        });
        memo
    }

    /// Charges the journals of the open savepoints to `account`, before another one is opened.
    pub fn charge(&self, account: &Account) -> std::result::Result<(), Exhausted> {
        let mut state = self.state.lock();
        let bytes = state.journaled_pages() * self.view.page_size() as usize;
        if bytes == 0 {
            return Ok(());
        }
        let new = || account.charge(Purpose::Statements);
        let charge = state.charge.get_or_insert_with(new);
        charge.grow_to(bytes)?;
        charge.settle(bytes);
        Ok(())
    }

    /// Runs before the engine spills pages, in the middle of any operation on a b-tree. Returns whether their frames must be
    /// indexed.
    fn spilling(&self, pager: &Pager, frames: u64) -> Result<bool> {
        let mut state = self.state.lock();
        self.freeze_if_due(&mut state, pager, frames)?;
        if state.levels.is_empty() {
            return Ok(false);
        }
        state.spilled_frames += frames;
        let indexed_frames = (INDEXED_CACHES * self.cache_pages() as u64).min(MAX_INDEXED_FRAMES);
        Ok(state.has_unfrozen() || state.spilled_frames <= indexed_frames)
    }

    fn freeze_if_due(&self, state: &mut State, pager: &Pager, frames: u64) -> Result<()> {
        let is_journaled = pager.subjournal_in_use();
        let is_needed = match is_journaled {
            true => state.statement.is_none(),
            false => state.has_unfrozen(),
        };
        let Some(page_count) = pages::count(pager)?.filter(|_| is_needed) else {
            return Ok(());
        };
        self.is_used.store(true, Ordering::Relaxed);
        state.delayed_frames += frames;
        if state.delayed_frames < (u64::from(page_count) / LOOKUPS_PER_FRAME).min(MAX_DELAY_FRAMES)
        {
            return Ok(());
        }
        let freeze = self.freeze(state, pager, page_count)?;
        if !is_journaled {
            return state.cover(pager);
        }
        // A rollback of the cover cleans the first page, which shows how the statement has ended.
        pages::dirty_first(pager)?;
        pager.open_savepoint(0)?;
        state.statement = Some(freeze);
        Ok(())
    }

    fn freeze(&self, state: &mut State, pager: &Pager, page_count: u32) -> Result<Arc<Freeze>> {
        state.clock += 1;
        let freeze = Arc::new(Freeze {
            at: state.clock,
            last_frame: pages::last_frame(pager),
            pages: pages::journal_unwritten(pager, page_count)?,
        });
        self.keep_images(state, freeze.last_frame);
        state.delayed_frames = 0;
        if let Some(newest) = state.levels.last_mut() {
            newest.loose_pages += freeze.pages.len();
        }
        let levels = state.levels.iter_mut().rev();
        for level in levels.take_while(|level| level.freeze.is_none()) {
            level.freeze = Some(Arc::clone(&freeze));
        }
        Ok(freeze)
    }

    /// Runs after each statement of the connection that is not part of another.
    pub(crate) fn statement_ended(&self, connection: &Connection, has_failed: bool) {
        if self.private.is_used() && connection.get_auto_commit() {
            self.private.transaction_ended();
        }
        if !self.is_used() {
            return;
        }
        let mut state = self.state.lock();
        if connection.get_auto_commit() {
            *state = State::default();
            self.is_used.store(false, Ordering::Relaxed);
            self.is_broken.store(false, Ordering::Relaxed);
            return;
        }
        let pager = connection.get_pager();
        if !pager.subjournal_in_use() {
            self.record(self.follow(&mut state, &pager, has_failed));
        }
    }

    /// Follows the engine, which may have ended a statement's cover or released named savepoints.
    fn follow(&self, state: &mut State, pager: &Pager, has_failed: bool) -> Result<()> {
        state.spilled_frames = 0;
        if let Some(freeze) = state.statement.take() {
            if pages::is_first_dirty(pager)? {
                // The engine leaves the cover too if the statement was nested.
                pager.release_savepoint()?;
                pager.release_savepoint()?;
            } else {
                pager.clear_page_cache(true);
                if !pager.rollback_to_newest_savepoint()? {
                    return Err(lost("the savepoint of a statement is missing"));
                }
                self.thaw_since(state, pager, freeze.at);
                if let Some(newest) = state.levels.last_mut() {
                    newest.loose_pages = newest.loose_pages.saturating_sub(freeze.pages.len());
                }
            }
        }
        if state.forget_released() && has_failed {
            // The pager still has them, and the engine would not report a rollback to them.
            return Err(lost("a failed RELEASE has left savepoints behind"));
        }
        if !state.has_unfrozen() {
            state.delayed_frames = 0;
            state.cover(pager)?;
        }
        let kept_frames = state.newest_freeze().map_or(0, |it| it.last_frame);
        self.keep_images(state, kept_frames);
        Ok(())
    }

    fn keep_images(&self, state: &mut State, frames: u64) {
        if std::mem::replace(&mut state.kept_frames, frames) != frames {
            self.view.keep_images_up_to(frames);
        }
    }

    /// Cancels the freezes from time `at` on, because everything since then was rolled back.
    fn thaw_since(&self, state: &mut State, pager: &Pager, at: u64) {
        for level in state.levels.iter_mut().rev() {
            level.freeze.take_if(|freeze| freeze.at >= at);
            if level.freeze.is_some() {
                break;
            }
        }
        self.view.discard_after(pages::last_frame(pager));
    }

    /// Runs `roll_back`, which executes a ROLLBACK TO.
    pub fn rolling_back<T>(&self, connection: &Connection, roll_back: impl FnOnce() -> T) -> T {
        self.record(self.private.rolling_back());
        if self.state.lock().newest_freeze().is_none() {
            return roll_back();
        }
        let pager = connection.get_pager();
        pages::resize(&pager, UNLIMITED_PAGES);
        let result = roll_back();
        pages::resize(&pager, self.cache_pages());
        result
    }

    /// Completes the engine's rollback to a named savepoint.
    pub(crate) fn rolled_back_to(&self, connection: &Connection, memo: &SavepointMemo) {
        let mut state = self.state.lock();
        state.forget_released();
        let is_target = |level: &Level| memo.downcast_ref() == Some(&level.opened_at);
        let Some(level) = state.levels.last_mut().filter(|level| is_target(level)) else {
            return self.record(Err(lost("the target of a rollback is unknown")));
        };
        let (opened_at, first_frame) = (level.opened_at, level.last_frame);
        level.fixed_pages = 0;
        level.loose_pages = 0;
        level.covered_frame = None;
        let freeze = level.freeze.take();
        state.statement = None;
        let Some(freeze) = freeze else { return };
        let pager = connection.get_pager();
        // The engine has also restored what later statements journaled, and kept what changed under the cover.
        let first_frame = first_frame.unwrap_or_else(|| self.view.committed_frames());
        let spilled = first_frame + 1..=freeze.last_frame;
        let retained = pages::of_frames(&self.view, spilled).and_then(|mut journaled| {
            journaled.extend(&freeze.pages);
            let restored = pages::Detached::take(&pager, journaled)?;
            pages::resize(&pager, self.cache_pages());
            restored.put_back(&pager)
        });
        self.record(retained);
        self.thaw_since(&mut state, &pager, opened_at);
    }

    /// Records that a statement has changed about `changed_pages`, and frees the journals of such statements if they have
    /// become large. `has_journal` is whether it had its own savepoint.
    pub fn reclaim(&self, connection: &Connection, changed_pages: usize, has_journal: bool) {
        let mut state = self.state.lock();
        let Some(newest) = state.levels.last_mut() else {
            return;
        };
        if has_journal || newest.covered_frame.is_none() {
            newest.loose_pages += changed_pages.min(self.cache_pages());
        }
        let pager = connection.get_pager();
        if newest.loose_pages >= RECLAIMED_CACHES * self.cache_pages()
            && pager.holds_write_lock()
            && !connection.has_active_root_statement()
        {
            self.record(self.empty_cover(&mut state, &pager));
        }
    }

    fn empty_cover(&self, state: &mut State, pager: &Pager) -> Result<()> {
        let Some(page_count) = pages::count(pager)? else {
            return Ok(());
        };
        let Some(Level {
            covered_frame: Some(covered_frame),
            loose_pages,
            fixed_pages,
            ..
        }) = state.levels.last_mut()
        else {
            self.freeze(state, pager, page_count)?;
            return state.cover(pager);
        };
        let last_frame = pages::last_frame(pager);
        let journaled_pages = std::mem::take(loose_pages);
        if pages::are_indexed(&self.view, *covered_frame + 1..=last_frame)? {
            // Only a rollback truncates the journal, so the cover is rolled back and its changes are made again.
            let unwritten = pages::Detached::take(pager, pages::unwritten(pager, page_count)?)?;
            if pager.rollback_to_named_savepoint(COVER)?.is_none() {
                return Err(lost("the cover of a savepoint is missing"));
            }
            pages::replay(pager, &self.view, last_frame)?;
            unwritten.put_back(pager)?;
        } else {
            *fixed_pages += journaled_pages;
        }
        *covered_frame = last_frame;
        pager.release_named_savepoint(COVER)?;
        pager.open_named_savepoint(COVER.to_owned(), 0, false, 0)
    }
}

impl State {
    fn has_unfrozen(&self) -> bool {
        self.levels.last().is_some_and(|it| it.freeze.is_none())
    }

    fn journaled_pages(&self) -> usize {
        let total = |it: &Level| it.outer_pages + it.fixed_pages + it.loose_pages;
        self.levels.last().map_or(0, total)
    }

    /// The newest freeze of a named savepoint.
    fn newest_freeze(&self) -> Option<&Freeze> {
        let frozen = self.levels.partition_point(|it| it.freeze.is_some());
        self.levels.get(frozen.checked_sub(1)?)?.freeze.as_deref()
    }

    /// Covers the newest named savepoint, which is frozen.
    fn cover(&mut self, pager: &Pager) -> Result<()> {
        if let Some(newest) = self
            .levels
            .last_mut()
            .filter(|it| it.covered_frame.is_none())
        {
            pager.open_named_savepoint(COVER.to_owned(), 0, false, 0)?;
            newest.covered_frame = Some(pages::last_frame(pager));
            newest.fixed_pages = std::mem::take(&mut newest.loose_pages);
        }
        Ok(())
    }

    /// Removes the savepoints that the engine has dropped, and returns whether there were any.
    fn forget_released(&mut self) -> bool {
        let count = self.levels.len();
        while let Some(released) = self.levels.pop_if(|it| it.memo.strong_count() == 0) {
            match self.levels.last_mut() {
                Some(parent) => parent.loose_pages += released.fixed_pages + released.loose_pages,
                None => self.charge = None,
            }
        }
        self.levels.len() < count
    }
}

fn lost(reason: &str) -> LimboError {
    LimboError::InternalError(reason.to_owned())
}

/// The savepoints of the session that has last taken the write lock of a database.
#[derive(Default)]
pub struct Writer(Mutex<(Weak<Savepoints>, Weak<Pager>)>);

impl Writer {
    pub fn set(&self, savepoints: &Arc<Savepoints>, pager: &Arc<Pager>) {
        *self.0.lock() = (Arc::downgrade(savepoints), Arc::downgrade(pager));
    }

    /// Runs before the engine writes `frames` to the WAL. Returns whether they must be indexed.
    pub(super) fn writing(&self, frames: &[Arc<Buffer>]) -> Result<bool> {
        let (savepoints, pager) = {
            let writer = self.0.lock();
            (writer.0.upgrade(), writer.1.upgrade())
        };
        let Some((savepoints, pager)) = savepoints.zip(pager.filter(|it| it.holds_write_lock()))
        else {
            return Ok(false);
        };
        savepoints.check()?;
        if commits(frames) {
            return Ok(true);
        }
        // Unless the transaction is rolled back, its savepoints may be half frozen.
        (savepoints.spilling(&pager, frames.len() as u64))
            .inspect_err(|error| savepoints.record(Err(error.clone())))
    }
}

/// Whether the last of `frames` has a database size, which makes it a commit frame.
pub(super) fn commits(frames: &[Arc<Buffer>]) -> bool {
    let size = frames.last().and_then(|frame| frame.as_slice().get(4..8));
    size.is_some_and(|size| size != [0; 4])
}
