//! Handing committed transactions from the engine to the log.

use std::collections::{HashMap, HashSet};
use std::fmt;

use bytes::Bytes;

use super::frames::{Body, Frames, Slot};
use super::{FrameLocation, ViewError, WalView};

/// A transaction taken from a view. Its pages are read separately with [`WalView::pages_of`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct TakenTransaction {
    /// The view's commit count including this transaction; see [`WalView::commits`].
    pub number: u64,
    /// Number of the transaction's first frame, from 1.
    pub first_frame: u64,
    /// Number of the transaction's last frame, the commit frame.
    pub last_frame: u64,
    /// Size of the database after the transaction, in pages.
    pub db_size: u32,
    /// Size of each page, in bytes.
    pub page_size: u32,
    /// Number of distinct pages that the transaction changed.
    pub pages: u64,
}

/// A page that a transaction has changed.
#[derive(Clone, PartialEq, Eq)]
pub struct StagedPage {
    /// Number of the frame that holds this image, or 0 if the page is [unindexed](WalView::write_unindexed).
    pub frame: u64,
    /// Number of the page, from 1.
    pub page_no: u32,
    /// The page's content.
    pub image: Bytes,
}

impl fmt::Debug for StagedPage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StagedPage")
            .field("frame", &self.frame)
            .field("page_no", &self.page_no)
            .finish_non_exhaustive()
    }
}

impl WalView {
    /// Takes the transaction that the engine has just committed, if any. Its pages stay in memory or the spill file
    /// until they are [bound](Self::bind) to locations in the log.
    ///
    /// Several commits since the last call are taken as one transaction. A reader's snapshot may end at any of them, so
    /// the images that a later one supersedes stay in the view until they are [backfilled](Self::set_backfilled).
    ///
    /// The caller must hold the write lock, so that no other transaction writes between the commit and this call.
    #[must_use]
    pub fn take(&self) -> Option<TakenTransaction> {
        let mut frames = self.frames.lock();
        let first = frames.taken;
        // Frames after the last commit frame were left by a rolled-back transaction.
        let after = frames
            .from(first)
            .rev()
            .position(|slot| slot.db_size() != 0)?;
        let last = frames.len() - after;
        let db_size = frames.get(last.checked_sub(1)?)?.db_size();
        let slots = frames.from(first).take(last - first);
        let imaged = slots.filter(|slot| has_image(slot));
        let mut seen: HashSet<u32> = imaged.map(Slot::page_no).collect();
        frames.taken = last;
        seen.retain(|page_no| !frames.unindexed.contains(first..last, *page_no));
        debug_assert!(frames.is_consistent(), "an open transaction was taken");
        Some(TakenTransaction {
            number: self.commits(),
            first_frame: first as u64 + 1,
            last_frame: last as u64,
            db_size,
            page_size: self.page_size(),
            pages: seen.len() as u64 + frames.unindexed.distinct_pages(first..last),
        })
    }

    /// Returns the latest image of each page that a taken transaction changed: first the unindexed pages, and then
    /// the others in frame order. Pages are read lazily.
    ///
    /// # Errors
    /// An item is [`ViewError::Closed`] if the view is closed, or [`ViewError::Read`] if the page cannot be read.
    pub fn pages_of(
        &self,
        transaction: &TakenTransaction,
    ) -> impl Iterator<Item = Result<StagedPage, ViewError>> + '_ {
        let (first, last) = (transaction.first_frame, transaction.last_frame);
        let [start, end] = [first, last].map(|it| usize::try_from(it).unwrap_or(usize::MAX));
        let begun = start.saturating_sub(1)..end;
        // Transactions that were taken together may have the same page, in a frame or unindexed.
        let (mut framed, mut superseded) = (HashMap::new(), HashSet::new());
        {
            let frames = self.frames.lock();
            let slots = || frames.from(begun.start).zip(begun.clone());
            if slots().any(|(slot, nth)| slot.db_size() != 0 && nth + 1 < end) {
                for (slot, nth) in slots().filter(|(slot, _)| has_image(slot)) {
                    let earlier = framed.insert(slot.page_no(), nth);
                    superseded.extend(earlier.map(|nth| nth as u64 + 1));
                }
            }
        }
        let is_latest = move |frames: &Frames, from: usize, page_no: u32| {
            !frames.unindexed.contains(from + 1..end, page_no)
                && framed
                    .get(&page_no)
                    .is_none_or(|nth| frames.unindexed.since(*nth, end).start <= from)
        };
        let frames = (first..=last).filter(move |frame| !superseded.contains(frame));
        let indexed = frames.filter_map(move |frame| {
            self.while_open(|| self.page_of(frame, end))
                .flatten()
                .transpose()
        });
        self.selected_unindexed(begun, is_latest).chain(indexed)
    }

    /// Returns the page of a frame, or `None` if it has none, or an unindexed page before frame `end` supersedes it.
    fn page_of(&self, frame: u64, end: usize) -> Result<Option<StagedPage>, ViewError> {
        let nth = usize::try_from(frame - 1).unwrap_or(usize::MAX);
        let frames = self.frames.lock();
        let Some(slot) = frames.get(nth).cloned() else {
            return Err(ViewError::Refused("a dropped frame was read"));
        };
        let page_no = slot.page_no();
        let later = frames.unindexed.since(nth, end);
        if !has_image(&slot) || frames.unindexed.contains(later, page_no) {
            return Ok(None);
        }
        drop(frames);
        let image = match &slot.body {
            Body::Memory(image) => image.clone(),
            _ => {
                let mut page = vec![0; self.page_size];
                self.read_page(nth, slot, &mut page)?;
                Bytes::from(page)
            }
        };
        Ok(Some(StagedPage {
            frame,
            page_no,
            image,
        }))
    }

    /// Records the log locations of taken frames, and frees the view's copies of their pages. Frames that are already
    /// backfilled are left unchanged.
    pub fn bind(&self, locations: impl IntoIterator<Item = (u64, FrameLocation)>) {
        let mut frames = self.frames.lock();
        let (backfilled, taken) = (frames.backfilled, frames.taken);
        for (frame, location) in locations {
            let nth = usize::try_from(frame)
                .ok()
                .and_then(|frame| frame.checked_sub(1));
            if let Some(nth) = nth.filter(|nth| (backfilled..taken).contains(nth))
                && frames.get(nth).is_some_and(has_image)
            {
                frames.set(nth, Body::Log(location));
            }
        }
    }

    /// Records that frames `1..=frame`, and the unindexed pages of their transactions, are durable in the database file.
    pub fn set_backfilled(&self, frame: u64) {
        let frames = &mut *self.frames.lock();
        let to = usize::try_from(frame)
            .unwrap_or(usize::MAX)
            .min(frames.taken);
        for nth in frames.backfilled..to {
            frames.set(nth, Body::File);
        }
        frames.unindexed.remove(0..to, frames.spill.as_mut());
        frames.backfilled = frames.backfilled.max(to);
    }
}

fn has_image(slot: &Slot) -> bool {
    slot.is_indexed() && !matches!(slot.body, Body::Dead { .. })
}
