//! Unindexed pages: the pages of a [rewrite](WalView::rewrite_database) that do not become frames.
//!
//! The engine and the view keep an entry in memory for each frame, so the frames of a whole database would need memory
//! in proportion to its size. Once the pages in memory have reached their limit, a rewrite therefore appends its pages
//! to the spill file without frames. Consecutive pages are recorded as one run.
//!
//! The engine looks for a page without a frame in the database file. Such a read must
//! [ask the view](WalView::read_unindexed) first, which answers according to the reader's snapshot. A page that already
//! has a frame always gets another one, because the engine would otherwise read the old frame.
//!
//! Unindexed pages are replicated with the frames of their transaction. They stay in the spill file until a checkpoint
//! [copies](WalView::unindexed_pages) them, which it must do before it copies any later frame.

use std::collections::{HashSet, VecDeque};
use std::ops::Range;

use bytes::Bytes;

use super::frames::Frames;
use super::spill::{Spill, SpillLocation};
use super::{StagedPage, ViewError, WalView};
use crate::backend::read_exact_at;

/// Consecutive pages in consecutive slots of the spill file.
#[derive(Debug)]
struct Run {
    pages: Range<u32>,
    first: SpillLocation,
}

/// The unindexed pages of one transaction.
#[derive(Debug)]
struct Rewrite {
    /// Index of the transaction's first frame.
    from: usize,
    /// In the order of their pages.
    runs: Vec<Run>,
}

impl Rewrite {
    fn locate(&self, page_no: u32) -> Option<SpillLocation> {
        let nth = self.runs.partition_point(|run| run.pages.end <= page_no);
        let run = self.runs.get(nth)?;
        Some(run.first.after(page_no.checked_sub(run.pages.start)?))
    }

    fn pages(&self) -> u64 {
        self.runs.iter().map(|run| run.pages.len() as u64).sum()
    }
}

/// The transactions with unindexed pages that are not in the database file, oldest first.
#[derive(Debug, Default)]
pub(super) struct Unindexed(VecDeque<Rewrite>);

impl Unindexed {
    /// Returns the location of a page for a snapshot that consists of the first `frames` frames.
    fn locate(&self, page_no: u32, frames: usize) -> Option<SpillLocation> {
        // Each rewrite replaces all pages, so earlier ones do not matter.
        self.0.iter().rfind(|it| it.from < frames)?.locate(page_no)
    }

    /// Returns whether a transaction that begins in `frames` has this page.
    pub fn contains(&self, frames: Range<usize>, page_no: u32) -> bool {
        self.within(frames).any(|it| it.locate(page_no).is_some())
    }

    /// Returns the number of pages of the transactions that begin in `frames`.
    pub fn pages(&self, frames: Range<usize>) -> u64 {
        self.within(frames).map(Rewrite::pages).sum()
    }

    fn within(&self, frames: Range<usize>) -> impl Iterator<Item = &Rewrite> {
        self.0.iter().filter(move |it| frames.contains(&it.from))
    }

    /// Removes the transactions that begin in `frames`, and frees their pages.
    pub fn remove(&mut self, frames: Range<usize>, spill: Option<&mut Spill>) {
        if let Some(spill) = spill
            && !self.0.is_empty()
        {
            spill.abandon(self.pages(frames.clone()));
            self.0.retain(|it| !frames.contains(&it.from));
        }
    }

    /// Returns the number that follows the last page of the transaction that begins with frame `from`, if it has any.
    fn end(&self, from: usize) -> Option<u32> {
        let rewrite = self.0.back().filter(|it| it.from == from)?;
        Some(rewrite.runs.last()?.pages.end)
    }

    fn push(&mut self, from: usize, pages: Range<u32>, first: SpillLocation) {
        let Some(Rewrite { runs, .. }) = self.0.back_mut().filter(|it| it.from == from) else {
            let runs = vec![Run { pages, first }];
            return self.0.push_back(Rewrite { from, runs });
        };
        match runs.last_mut() {
            Some(run)
                if run.pages.end == pages.start
                    && run.first.after(pages.start - run.pages.start) == first =>
            {
                run.pages.end = pages.end;
            }
            _ => runs.push(Run { pages, first }),
        }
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

    /// Adds a page to the open [rewrite](Self::rewrite_database) without a frame. Returns `false` if the page has to be
    /// written as a frame instead. The transaction cannot write an unindexed page again.
    ///
    /// # Errors
    /// Returns [`ViewError::Closed`] if the view is closed, and [`ViewError::Spill`] if the page cannot be written.
    pub fn write_unindexed(&self, page_no: u32, page: &[u8]) -> Result<bool, ViewError> {
        self.while_open(|| {
            let frames = &mut *self.frames.lock();
            let pages = page_no..page_no.saturating_add(1);
            let is_accepted = self.accepts_unindexed(frames, page_no) && !pages.is_empty();
            let from = frames.open_from();
            let Some(spill) = frames.spill.as_mut().filter(|_| is_accepted) else {
                return Ok(false);
            };
            let location = spill.append(page).map_err(ViewError::Spill)?;
            frames.unindexed.push(from, pages, location);
            Ok(true)
        })?
    }

    fn accepts_unindexed(&self, frames: &Frames, page_no: u32) -> bool {
        let Some(indexed) = &frames.rewriting else {
            return false;
        };
        let is_due = match frames.unindexed.end(frames.open_from()) {
            Some(end) => page_no >= end,
            // The first frame identifies the transaction.
            None => {
                frames.open_pages() > 0
                    && frames.image_bytes() + self.page_size as u64 > self.memory_limit_bytes
            }
        };
        // The engine also reads the header of page 1 outside of any snapshot.
        is_due && page_no > 1 && !indexed.contains(&page_no) && frames.latest(page_no).is_none()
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
        if !self
            .frames
            .lock()
            .unindexed
            .contains(0..usize::MAX, page_no)
        {
            return Ok(false);
        }
        let snapshot = last_frame().and_then(|frame| usize::try_from(frame).ok());
        let snapshot = snapshot.ok_or(ViewError::Refused("a read without a snapshot"))?;
        let locate = || {
            let frames = self.frames.lock();
            let location = frames.unindexed.locate(page_no, snapshot)?;
            let spill = frames.spill.as_ref()?;
            Some((spill.file(), spill.offset(location)))
        };
        self.while_open(|| {
            let Some((file, offset)) = locate() else {
                return Ok(false);
            };
            let read = read_exact_at(&*file, offset, page);
            // A checkpoint may have moved the page into the database file during the read.
            match locate() {
                Some(_) => Ok(read.map(|()| true)?),
                None => Ok(false),
            }
        })?
    }

    /// Returns the commit frames of the transactions whose unindexed pages are not in the database file, in order.
    #[must_use]
    pub fn unindexed_commits(&self) -> Vec<u64> {
        let frames = self.frames.lock();
        let commits = frames.unindexed.0.iter().filter_map(|rewrite| {
            let mut slots = frames.from(rewrite.from);
            Some((rewrite.from + slots.position(|slot| slot.db_size() != 0)?) as u64 + 1)
        });
        commits.collect()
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
        let mut runs = Vec::new();
        for rewrite in self
            .frames
            .lock()
            .unindexed
            .within(first.saturating_sub(1)..last)
        {
            let frame = rewrite.from as u64 + 1;
            runs.extend(rewrite.runs.iter().map(|run| (frame, run.pages.clone())));
        }
        runs.into_iter().flat_map(move |(frame, pages)| {
            pages.map(move |page_no| self.unindexed_page(frame, page_no))
        })
    }

    fn unindexed_page(&self, frame: u64, page_no: u32) -> Result<StagedPage, ViewError> {
        let mut page = vec![0; self.page_size];
        if !self.read_unindexed(page_no, || Some(frame), &mut page)? {
            return Err(self.while_open(|| ViewError::Refused("a dropped page was read"))?);
        }
        Ok(StagedPage {
            frame: 0,
            page_no,
            image: Bytes::from(page),
        })
    }
}
