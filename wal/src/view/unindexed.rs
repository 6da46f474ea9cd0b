//! Unindexed pages: the pages of a large transaction for which the engine knows no frame.
//!
//! The engine and the view together keep about 250 bytes for each frame, so the frames of a large transaction would
//! need memory in proportion to its size. Once its pages have reached the view's memory limit, a transaction therefore
//! stores further ones in the spill file without frames, in one of two ways:
//!
//! - A [rewrite](WalView::rewrite_database) writes each page once, in order. Consecutive pages are recorded as one run.
//! - Any other transaction has a [`PageMap`], and overwrites a page in its slot. The frames that the engine
//!   [counts for these writes](WalView::write_unindexed_frame) are *gaps*, which take no memory.
//!
//! An unindexed page supersedes the earlier frames of its transaction, and a later frame for it only refers to it.
//!
//! The engine looks for an unindexed page in the database file, or in an earlier frame. Such reads
//! must go through [`WalView::read_unindexed`] and [`WalView::read_in_snapshot`], which answer according to the reader's
//! snapshot.
//!
//! Unindexed pages are replicated with the frames of their transaction. They stay in the spill file until a checkpoint
//! [copies](WalView::unindexed_pages) them, which it must do after all earlier frames and before any later one.

use std::collections::{HashSet, VecDeque};
use std::ops::Range;

use bytes::Bytes;

use super::frames::Frames;
use super::page_map::{Mapped, PageMap};
use super::spill::Spill;
use super::{FRAME_HEADER_BYTES, StagedPage, ViewError, WAL_HEADER_BYTES, WalView};
use crate::backend::read_exact_at;

/// Consecutive pages in consecutive slots of the spill file.
#[derive(Debug)]
struct Run {
    pages: Range<u32>,
    first_slot: u32,
}

impl Run {
    fn slots(&self) -> Range<u32> {
        self.first_slot..self.first_slot + (self.pages.end - self.pages.start)
    }
}

/// The unindexed pages of one transaction.
#[derive(Debug, Default)]
struct Pages {
    /// Index of the transaction's first frame.
    from: usize,
    /// Index of its commit frame.
    commit: Option<usize>,
    /// The pages of a rewrite, in order.
    runs: Vec<Run>,
    map: PageMap,
}

impl Pages {
    /// Returns the slot of a page for a snapshot that consists of the first `frames` frames.
    fn locate(&self, page_no: u32, frames: usize) -> Option<u32> {
        if self.from >= frames {
            return None;
        }
        if let Some(mapped) = self.map.get_before(page_no, frames) {
            return Some(mapped.slot);
        }
        let run = self.run_from(page_no)?;
        Some(run.first_slot + page_no.checked_sub(run.pages.start)?)
    }

    fn run_from(&self, page_no: u32) -> Option<&Run> {
        let nth = self.runs.partition_point(|run| run.pages.end <= page_no);
        self.runs.get(nth)
    }

    /// Returns the first page whose number is at least `page_no`.
    fn first_from(&self, page_no: u32) -> Option<u32> {
        let in_run = self.run_from(page_no);
        let in_run = in_run.map(|run| run.pages.start.max(page_no));
        in_run.or_else(|| self.map.first_from(page_no))
    }

    fn len(&self) -> u64 {
        let in_runs: u64 = self.runs.iter().map(|run| run.pages.len() as u64).sum();
        in_runs + self.map.len()
    }
}

/// The transactions with unindexed pages that are not in the database file, oldest first.
#[derive(Debug, Default)]
pub(super) struct Unindexed(VecDeque<Pages>);

impl Unindexed {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the slot of a page's latest image among the transactions that begin in `begun`, for a snapshot that
    /// consists of the first `frames` frames.
    pub fn locate(&self, begun: Range<usize>, page_no: u32, frames: usize) -> Option<u32> {
        let mut newest_first = self.within(begun).rev();
        newest_first.find_map(|it| it.locate(page_no, frames))
    }

    /// Returns whether a transaction that begins in `begun` has this page.
    pub fn contains(&self, begun: Range<usize>, page_no: u32) -> bool {
        self.locate(begun, page_no, usize::MAX).is_some()
    }

    /// Returns the indexes at which the transaction of frame `nth`, and all later ones, can have begun. `end` limits them.
    pub fn since(&self, nth: usize, end: usize) -> Range<usize> {
        let own = self.within(0..nth + 1).next_back();
        let own = own.filter(|it| it.commit.is_none_or(|commit| nth <= commit));
        own.map_or(nth + 1, |it| it.from)..end
    }

    /// Returns the open transaction's latest image of a page that it has [mapped](PageMap).
    pub fn mapped(&self, from: usize, page_no: u32) -> Option<Mapped> {
        let open = self.0.back().filter(|it| it.from == from)?;
        open.map.get(page_no)
    }

    /// Records the index of the commit frame of the transaction that begins with frame `from`, or that it is open again.
    pub fn set_commit(&mut self, from: usize, commit: Option<usize>) {
        if let Some(last) = self.0.back_mut().filter(|it| it.from == from) {
            last.commit = commit;
        }
    }

    /// See [`PageMap::release`].
    pub fn release(&mut self, nth: usize, spill: Option<&mut Spill>) {
        if let Some((last, spill)) = self.0.back_mut().zip(spill) {
            last.map.release(nth, |slot| spill.free(slot));
        }
    }

    /// Returns the number of pages of the transactions that begin in `begun`.
    pub fn pages(&self, begun: Range<usize>) -> u64 {
        self.within(begun).map(Pages::len).sum()
    }

    /// Like [`pages`](Self::pages), but a page that several transactions have counts once.
    pub fn distinct_pages(&self, begun: Range<usize>) -> u64 {
        let Some(last) = self.within(begun.clone()).next_back() else {
            return 0;
        };
        let next = |after| self.next(begun.start..last.from, after);
        let earlier = std::iter::successors(next(None), |page| next(Some(*page)));
        let kept = earlier.filter(|(from, page_no)| !self.contains(from + 1..begun.end, *page_no));
        kept.count() as u64 + last.len()
    }

    /// Returns the first page that follows `after` among the transactions that begin in `begun`. A page is named by the
    /// first frame index of its transaction, and its number.
    pub fn next(&self, begun: Range<usize>, after: Option<(usize, u32)>) -> Option<(usize, u32)> {
        self.within(begun).find_map(|it| {
            let lowest = match after {
                Some((from, _)) if it.from < from => return None,
                Some((from, page_no)) if it.from == from => page_no.checked_add(1)?,
                _ => 0,
            };
            Some((it.from, it.first_from(lowest)?))
        })
    }

    pub fn memory_bytes(&self) -> u64 {
        let runs = |it: &Pages| (it.runs.capacity() * size_of::<Run>()) as u64;
        let sizes = self.0.iter().map(|it| runs(it) + it.map.memory_bytes());
        sizes.sum()
    }

    fn within(&self, begun: Range<usize>) -> impl DoubleEndedIterator<Item = &Pages> {
        self.0.iter().filter(move |it| begun.contains(&it.from))
    }

    /// Removes the transactions that begin in `begun`, and frees their pages.
    pub fn remove(&mut self, begun: Range<usize>, spill: Option<&mut Spill>) {
        let Some(spill) = spill else { return };
        self.0.retain_mut(|it| {
            if !begun.contains(&it.from) {
                return true;
            }
            let slots = it.runs.iter().flat_map(Run::slots);
            slots.for_each(|slot| spill.free(slot));
            it.map.truncate(0, |slot| spill.free(slot));
            false
        });
    }

    /// Removes the pages that were first written at frame index `nth` or later. Transactions that begin before
    /// `staged_from` cannot have any.
    pub fn truncate(&mut self, staged_from: usize, nth: usize, spill: Option<&mut Spill>) {
        let Some(spill) = spill else { return };
        self.remove(nth..usize::MAX, Some(spill));
        if let Some(last) = self.0.back_mut().filter(|it| it.from >= staged_from) {
            last.map.truncate(nth, |slot| spill.free(slot));
        }
    }

    /// Returns the number that follows the last page of the rewrite that begins with frame `from`, if it has any.
    fn end(&self, from: usize) -> Option<u32> {
        let rewrite = self.0.back().filter(|it| it.from == from)?;
        Some(rewrite.runs.last()?.pages.end)
    }

    /// Passes the pages of the open transaction, which begins with frame `from`, to `edit`.
    fn edit(&mut self, from: usize, edit: impl FnOnce(&mut Pages)) {
        let open = self.0.pop_back_if(|it| it.from == from);
        let mut open = open.unwrap_or_else(|| Pages {
            from,
            ..Pages::default()
        });
        edit(&mut open);
        self.0.push_back(open);
    }

    fn push_run(&mut self, from: usize, pages: Range<u32>, first_slot: u32) {
        self.edit(from, |Pages { runs, .. }| match runs.last_mut() {
            Some(run) if run.pages.end == pages.start && run.slots().end == first_slot => {
                run.pages.end = pages.end;
            }
            _ => runs.push(Run { pages, first_slot }),
        });
    }
}

impl WalView {
    /// Runs `transaction`, in which the engine rewrites the whole database and then commits or rolls back. The caller
    /// must hold the write lock.
    ///
    /// Such a transaction cannot be split, so the size limit does not apply if the view has a
    /// [spill file](Self::with_spill). After a rollback, its memory and spill space are freed immediately, and not only
    /// by the next transaction.
    pub fn rewrite_database<T>(&self, transaction: impl FnOnce() -> T) -> T {
        {
            let mut frames = self.frames.lock();
            frames.discard_open();
            if frames.spill.is_some() {
                let indexed: HashSet<u32> = frames.from(0).map(|slot| slot.page_no()).collect();
                frames.rewriting = Some(indexed);
            }
        }
        let result = transaction();
        let mut frames = self.frames.lock();
        frames.rewriting = None;
        frames.discard_open();
        result
    }

    /// Adds a page to the open transaction without a frame. Returns `false` if the page has to be written as a frame
    /// instead. A [rewrite](Self::rewrite_database) cannot write an unindexed page again. Any other transaction must
    /// have written a frame before, and have no savepoints.
    ///
    /// # Errors
    /// Returns [`ViewError::Closed`] if the view is closed, [`ViewError::Spill`] if the page cannot be written, and
    /// [`ViewError::TooLarge`] if the transaction exceeds the size limit.
    pub fn write_unindexed(&self, page_no: u32, page: &[u8]) -> Result<bool, ViewError> {
        self.while_open(|| {
            let frames = &mut *self.frames.lock();
            let pages = page_no..page_no.saturating_add(1);
            if !self.accepts_unindexed(frames, page_no) || pages.is_empty() {
                return Ok(false);
            }
            if frames.rewriting.is_none() {
                let nth = frames.len().saturating_sub(1);
                return self.map_page(frames, nth, page_no, page).map(|()| true);
            }
            let from = frames.open_from();
            let Some(spill) = &mut frames.spill else {
                return Ok(false);
            };
            let location = spill.write(page).map_err(ViewError::Spill)?;
            frames.unindexed.push_run(from, pages, location.slot);
            Ok(true)
        })?
    }

    fn accepts_unindexed(&self, frames: &Frames, page_no: u32) -> bool {
        // The engine also reads the header of page 1 outside of any snapshot. The first frame identifies the transaction.
        if page_no <= 1 || frames.spill.is_none() || frames.open_pages() == 0 {
            return false;
        }
        let Some(indexed) = &frames.rewriting else {
            return (frames.open_pages() * self.page_size) as u64 >= self.memory_limit_bytes;
        };
        let is_due = match frames.unindexed.end(frames.open_from()) {
            Some(end) => page_no >= end,
            None => frames.image_bytes() + self.page_size as u64 > self.memory_limit_bytes,
        };
        is_due && !indexed.contains(&page_no) && frames.latest(page_no).is_none()
    }

    /// Returns whether the open transaction may [write unindexed frames](Self::write_unindexed_frame).
    #[must_use]
    pub fn accepts_unindexed_frames(&self) -> bool {
        let frames = self.frames.lock();
        frames.spill.is_some() && frames.rewriting.is_none()
    }

    /// Like [`write_at`](Self::write_at), for one frame that the engine counts, but will never ask for. It must not be
    /// a commit frame or hold page 1. The frame reads as zeros.
    ///
    /// # Errors
    /// The same as for [`write_at`](Self::write_at).
    pub fn write_unindexed_frame(&self, pos: u64, frame: &[u8]) -> Result<(), ViewError> {
        self.while_open(|| {
            let frames = &mut *self.frames.lock();
            let nth = self.check_position(frames, pos, frame.len())?;
            let is_allowed = frames.spill.is_some()
                && frames.rewriting.is_none()
                && nth >= frames.open_from()
                && frame.len() == self.frame_bytes();
            let (page_no, page) = match frame.split_first_chunk::<FRAME_HEADER_BYTES>() {
                Some((&[a, b, c, d, 0, 0, 0, 0, ..], page)) => {
                    (u32::from_be_bytes([a, b, c, d]), page)
                }
                _ => (0, frame),
            };
            if !is_allowed || page_no <= 1 {
                return Err(ViewError::Refused("this frame must be indexed"));
            }
            frames.truncate(nth);
            self.map_page(frames, nth, page_no, page)?;
            frames.push_gap();
            Ok(())
        })?
    }

    /// Stores a page of the open transaction at frame index `nth`, without a frame.
    pub(super) fn map_page(
        &self,
        frames: &mut Frames,
        nth: usize,
        page_no: u32,
        page: &[u8],
    ) -> Result<(), ViewError> {
        let mapped = frames.unindexed.mapped(frames.open_from(), page_no);
        if let (Some(Mapped { slot, frame }), Some(spill)) = (mapped, &frames.spill)
            && !frames.keeps(frame)
        {
            return spill.overwrite(slot, page).map_err(ViewError::Spill);
        }
        if mapped.is_none() && frames.latest(page_no).is_none() {
            self.admit_page(frames)?;
        }
        let from = frames.open_from();
        let (Some(spill), Ok(frame)) = (&mut frames.spill, u32::try_from(nth)) else {
            return Err(ViewError::Refused("this frame must be indexed"));
        };
        let slot = spill.write(page).map_err(ViewError::Spill)?.slot;
        let insert = |it: &mut Pages| it.map.insert(page_no, Mapped { slot, frame });
        frames.unindexed.edit(from, insert);
        Ok(())
    }

    /// Reads an unindexed page. Returns `false` if the reader has to take the page from the database file. `last_frame`
    /// returns the last frame of the reader's snapshot, and is called only if that matters.
    ///
    /// # Errors
    /// Returns [`ViewError::Closed`] if the view is closed, [`ViewError::Read`] if the page cannot be read, and
    /// [`ViewError::Refused`] if the snapshot is unknown.
    pub fn read_unindexed(
        &self,
        page_no: u32,
        last_frame: impl FnOnce() -> Option<u64>,
        page: &mut [u8],
    ) -> Result<bool, ViewError> {
        self.read_begun_from(0, page_no, last_frame, page)
    }

    /// Like [`read_at`](Self::read_at). If the read is that of a frame's page, and the reader's snapshot has a later,
    /// unindexed image of that page, it returns that image. See [`read_unindexed`](Self::read_unindexed).
    ///
    /// # Errors
    /// The same as for [`read_unindexed`](Self::read_unindexed).
    pub fn read_in_snapshot(
        &self,
        pos: u64,
        last_frame: impl FnOnce() -> Option<u64>,
        buf: &mut [u8],
    ) -> Result<usize, ViewError> {
        let at = pos.checked_sub(WAL_HEADER_BYTES as u64);
        if let Some((nth, FRAME_HEADER_BYTES)) = at.and_then(|at| self.frame_at(at))
            && buf.len() == self.page_size
            && let Some((first, page_no)) = self.replaceable_page(nth)
            && self.read_begun_from(first, page_no, last_frame, buf)?
        {
            return Ok(buf.len());
        }
        self.read_at(pos, buf)
    }

    /// Returns the first frame index of the transactions whose unindexed pages can supersede a frame, and its page number.
    fn replaceable_page(&self, nth: usize) -> Option<(usize, u32)> {
        let frames = self.frames.lock();
        frames.unindexed.0.back()?;
        let since = frames.unindexed.since(nth, usize::MAX);
        Some((since.start, frames.get(nth)?.page_no()))
    }

    /// Reads an unindexed page of the transactions that begin at frame index `first` or later.
    fn read_begun_from(
        &self,
        first: usize,
        page_no: u32,
        last_frame: impl FnOnce() -> Option<u64>,
        page: &mut [u8],
    ) -> Result<bool, ViewError> {
        let begun = first..usize::MAX;
        let is_unindexed = (self.frames.lock().unindexed).contains(begun.clone(), page_no);
        if !is_unindexed {
            return Ok(false);
        }
        let snapshot = last_frame().and_then(|frame| usize::try_from(frame).ok());
        let snapshot = snapshot.ok_or(ViewError::Refused("a read without a snapshot"))?;
        self.while_open(|| self.read_located(begun, page_no, snapshot, page))?
    }

    /// Reads the page that [`Unindexed::locate`] finds, if any.
    pub(super) fn read_located(
        &self,
        begun: Range<usize>,
        page_no: u32,
        snapshot: usize,
        page: &mut [u8],
    ) -> Result<bool, ViewError> {
        let locate = || {
            let frames = self.frames.lock();
            let slot = frames.unindexed.locate(begun.clone(), page_no, snapshot)?;
            let spill = frames.spill.as_ref()?;
            Some((spill.file(), spill.offset(slot)))
        };
        let Some((file, offset)) = locate() else {
            return Ok(false);
        };
        let read = read_exact_at(&*file, offset, page);
        // A checkpoint may have moved the page into the database file during the read. Older images went there first.
        match locate() {
            Some(_) => Ok(read.map(|()| true)?),
            None => Ok(false),
        }
    }

    /// Returns whether a transaction that begins after frame `frames.start`, and no later than frame `frames.end`, has
    /// unindexed pages that are not in the database file. It may still be open.
    #[must_use]
    pub fn has_unindexed(&self, frames: Range<u64>) -> bool {
        let is_within = |it: &Pages| frames.contains(&(it.from as u64));
        self.frames.lock().unindexed.0.iter().any(is_within)
    }

    /// Returns the commit frames of the transactions whose unindexed pages are not in the database file, in order.
    #[must_use]
    pub fn unindexed_commits(&self) -> Vec<u64> {
        let frames = self.frames.lock();
        let commits = frames.unindexed.0.iter().filter_map(|it| it.commit);
        commits.map(|nth| nth as u64 + 1).collect()
    }

    /// Returns the unindexed pages of the transactions in frames `first..=last`, which are read lazily.
    ///
    /// # Errors
    /// An item is [`ViewError::Closed`] if the view is closed, or [`ViewError::Read`] if the page cannot be read.
    pub fn unindexed_pages(
        &self,
        first: u64,
        last: u64,
    ) -> impl Iterator<Item = Result<StagedPage, ViewError>> + '_ {
        let [first, last] = [first, last].map(|it| usize::try_from(it).unwrap_or(usize::MAX));
        self.selected_unindexed(first.saturating_sub(1)..last, |_, _, _| true)
    }

    /// Reads those unindexed pages of the transactions that begin in `begun` that `is_wanted` selects, by the first
    /// frame index of their transaction and their number.
    pub(super) fn selected_unindexed<'a>(
        &'a self,
        begun: Range<usize>,
        is_wanted: impl Fn(&Frames, usize, u32) -> bool + 'a,
    ) -> impl Iterator<Item = Result<StagedPage, ViewError>> + 'a {
        // Counted first, so that pages which disappear meanwhile are noticed.
        let count = self.frames.lock().unindexed.pages(begun.clone());
        let mut position = None;
        (0..count).filter_map(move |_| {
            let read = self.while_open(|| {
                let dropped = || ViewError::Refused("a dropped page was read");
                let frames = self.frames.lock();
                let next = frames.unindexed.next(begun.clone(), position);
                let (from, page_no) = *position.insert(next.ok_or_else(dropped)?);
                if !is_wanted(&frames, from, page_no) {
                    return Ok(None);
                }
                drop(frames);
                let mut page = vec![0; self.page_size];
                if !self.read_located(from..from + 1, page_no, usize::MAX, &mut page)? {
                    return Err(dropped());
                }
                Ok(Some(StagedPage {
                    frame: 0,
                    page_no,
                    image: Bytes::from(page),
                }))
            });
            read.flatten().transpose()
        })
    }
}
