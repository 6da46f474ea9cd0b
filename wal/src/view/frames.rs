//! The frame table of a view: each frame's header and the location of its page.
//!
//! # One image per page
//!
//! When its cache is full, the engine writes pages before the transaction commits, and writes them again if they
//! change. While the transaction is open, only the latest image of each page can be requested. That image therefore
//! replaces the previous one, whose frame becomes *dead*. A transaction's use of memory, spill space and its size limit
//! depends on the number of distinct pages, not the number of writes.
//!
//! # Savepoints
//!
//! After rolling back to a savepoint, the engine overwrites the frames that follow it and reads pages from the frames
//! before it. It does so only for pages that are unchanged since the savepoint; it restores all others from its own
//! journal. When a frame is dropped, its image is therefore also correct for the frame that it replaced, and moves back
//! to that frame. Likewise, reading a dead frame of an open transaction returns the page's latest image.
//!
//! A savepoint whose journal is suspended does need the earlier images. They are [kept](Frames::keep_up_to) meanwhile.

use std::collections::{BTreeMap, HashMap, HashSet};

use bytes::Bytes;

use super::origins::Origins;
use super::spill::{Spill, SpillLocation};
use super::unindexed::Unindexed;
use super::{FRAME_HEADER_BYTES, FrameLocation, ViewError, WAL_HEADER_BYTES};

/// Slots per chunk. The list is chunked so that growing it never copies slots.
const CHUNK: usize = 1024;
/// A page index with a larger capacity than this is freed when its transaction ends.
const SMALL_INDEX: usize = 4096;

#[derive(Debug, Clone)]
pub(super) enum Body {
    Memory(Bytes),
    Spilled(SpillLocation),
    Log(FrameLocation),
    File,
    /// A later frame of the transaction holds the page. `before` is the frame that this one had replaced.
    Dead {
        before: Option<u32>,
    },
    /// The page is one of the transaction's [unindexed](super::unindexed) pages.
    Unindexed,
    /// The engine counts the frame, and never reads it.
    Gap,
}

static GAP: Slot = Slot {
    header: [0; FRAME_HEADER_BYTES],
    body: Body::Gap,
};

/// The frame with the latest image of a page, and the frame that it replaced.
#[derive(Debug, Clone, Copy)]
struct Latest {
    nth: u32,
    before: Option<u32>,
}

#[derive(Debug, Clone)]
pub(super) struct Slot {
    pub header: [u8; FRAME_HEADER_BYTES],
    pub body: Body,
}

impl Slot {
    /// Returns whether the frame has had an image of its own.
    pub fn is_indexed(&self) -> bool {
        !matches!(self.body, Body::Unindexed | Body::Gap)
    }

    pub fn page_no(&self) -> u32 {
        let [a, b, c, d, ..] = self.header;
        u32::from_be_bytes([a, b, c, d])
    }

    pub fn db_size(&self) -> u32 {
        let [_, _, _, _, a, b, c, d, ..] = self.header;
        u32::from_be_bytes([a, b, c, d])
    }
}

#[derive(Debug, Default)]
pub(super) struct Frames {
    pub header: Option<[u8; WAL_HEADER_BYTES]>,
    /// A frame below `len` that lies beyond the end of its chunk is a gap.
    chunks: Vec<Vec<Slot>>,
    len: usize,
    /// Frames `1..=taken` belong to transactions that were taken.
    pub taken: usize,
    /// Frames 1..=backfilled are in the database file. Never above `taken`.
    pub backfilled: usize,
    /// Start of the open transaction, just after the last commit frame. Never below `taken`.
    open_from: usize,
    /// The pages that the open transaction has changed.
    open: HashMap<u32, Latest>,
    /// The images of the first `kept` frames are not replaced.
    kept: usize,
    /// The kept frames that have a successor, each with the frame that it had replaced.
    superseded: BTreeMap<u32, Option<u32>>,
    /// Size of the pages in memory, in bytes.
    image_bytes: u64,
    /// The file for pages that exceed the memory limit.
    pub spill: Option<Spill>,
    /// While the open transaction rewrites the database: the pages that had frames before it.
    pub rewriting: Option<HashSet<u32>>,
    pub unindexed: Unindexed,
    pub origins: Origins,
}

impl Frames {
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether all backfilled frames are taken and all taken frames are committed.
    pub fn is_consistent(&self) -> bool {
        let order = [self.backfilled, self.taken, self.open_from, self.len()];
        order.is_sorted() && self.open.len() <= self.len() - self.open_from
    }

    pub fn get(&self, nth: usize) -> Option<&Slot> {
        let chunk = self.chunks.get(nth / CHUNK);
        let stored = chunk.and_then(|chunk| chunk.get(nth % CHUNK));
        stored.or((nth < self.len).then_some(&GAP))
    }

    /// Returns the slots from `nth` onwards.
    pub fn from(&self, nth: usize) -> impl DoubleEndedIterator<Item = &Slot> {
        (nth..self.len).filter_map(|nth| self.get(nth))
    }

    /// Returns the number of frames that have a slot.
    pub fn slots(&self) -> usize {
        self.chunks.iter().map(Vec::len).sum()
    }

    /// Returns the total memory used, in bytes.
    pub fn memory_bytes(&self) -> u64 {
        let slots = self.chunks.iter().map(Vec::capacity).sum::<usize>() * size_of::<Slot>();
        let index = self.open.capacity() * (size_of::<(u32, Latest)>() + 1);
        let spill = self.spill.as_ref().map_or(0, Spill::memory_bytes);
        (slots + index) as u64 + self.image_bytes + spill + self.unindexed.memory_bytes()
    }

    pub fn image_bytes(&self) -> u64 {
        self.image_bytes
    }

    /// Returns the index of the open transaction's first frame.
    pub fn open_from(&self) -> usize {
        self.open_from
    }

    /// Returns the number of pages that the open transaction has in frames.
    pub fn open_pages(&self) -> usize {
        self.open.len()
    }

    /// Returns the open transaction's latest frame for a page.
    pub fn latest(&self, page_no: u32) -> Option<usize> {
        Some(self.open.get(&page_no)?.nth as usize)
    }

    /// Returns the frame that has replaced frame `nth`, if `nth` belongs to the open transaction.
    pub fn successor(&self, nth: usize, page_no: u32) -> Option<usize> {
        let latest = self.latest(page_no)?;
        (self.open_from <= nth && nth < latest).then_some(latest)
    }

    /// Adds a frame, replacing the transaction's earlier image of the same page. The frame count must fit in a `u32`.
    pub fn push(&mut self, slot: Slot) {
        if slot.is_indexed() {
            let nth = u32::try_from(self.len()).unwrap_or(u32::MAX);
            let replaced = self.open.get(&slot.page_no()).copied();
            match replaced {
                Some(Latest { nth, before }) if self.keeps(nth) => {
                    self.superseded.insert(nth, before);
                }
                Some(Latest { nth, before }) => self.set(nth as usize, Body::Dead { before }),
                None => {}
            }
            let before = replaced.map(|latest| latest.nth);
            self.open.insert(slot.page_no(), Latest { nth, before });
        }
        let commits = slot.db_size() != 0;
        self.append(slot);
        if commits {
            let has_first_page = self.open.contains_key(&1)
                || self.unindexed.contains(self.open_from..usize::MAX, 1);
            let has_unindexed = self.unindexed.pages(self.open_from..usize::MAX) > 0;
            (self.origins).commit(self.len - 1, has_first_page, has_unindexed);
            self.keep_up_to(0);
            (self.unindexed).set_commit(self.open_from, Some(self.len - 1));
            self.open_from = self.len();
            self.forget_pages();
        }
    }

    pub fn push_gap(&mut self) {
        self.len += 1;
    }

    /// Returns whether the image that was written at frame index `nth` must not be replaced.
    pub fn keeps(&self, nth: u32) -> bool {
        (nth as usize) < self.kept
    }

    /// Keeps the current images of the first `frames` frames, and frees the replaced images of all others.
    pub fn keep_up_to(&mut self, frames: usize) {
        self.kept = frames;
        let first = u32::try_from(frames).unwrap_or(u32::MAX);
        for (nth, before) in self.superseded.split_off(&first) {
            self.set(nth as usize, Body::Dead { before });
        }
        self.unindexed.release(frames, self.spill.as_mut());
    }

    /// Returns the number of pages that the open transaction has both in a frame and unindexed.
    pub fn open_duplicates(&self) -> usize {
        let is_mapped = |page_no: &&u32| self.unindexed.mapped(self.open_from, **page_no).is_some();
        self.open.keys().filter(is_mapped).count()
    }

    fn forget_pages(&mut self) {
        if self.open.capacity() > SMALL_INDEX {
            self.open = HashMap::new();
        } else {
            self.open.clear();
        }
    }

    fn append(&mut self, slot: Slot) {
        self.image_bytes += image_bytes(&slot);
        self.chunks.resize_with(self.len / CHUNK + 1, Vec::new);
        if let Some(chunk) = self.chunks.last_mut() {
            chunk.reserve_exact(CHUNK - chunk.len());
            chunk.resize_with(self.len % CHUNK, || GAP.clone());
            chunk.push(slot);
        }
        self.len += 1;
    }

    /// Replaces the body of slot `nth` and frees the old one.
    pub fn set(&mut self, nth: usize, body: Body) {
        let slot = self
            .chunks
            .get_mut(nth / CHUNK)
            .and_then(|chunk| chunk.get_mut(nth % CHUNK));
        if let Some(slot) = slot {
            self.image_bytes -= image_bytes(slot);
            if let (Body::Spilled(location), Some(spill)) = (&slot.body, &mut self.spill) {
                spill.free(location.slot);
            }
            slot.body = body;
            self.image_bytes += image_bytes(slot);
        }
    }

    /// Removes the slots from `nth` onwards. Returns the number of commit frames among them.
    pub fn truncate(&mut self, nth: usize) -> u64 {
        if nth >= self.len {
            return 0;
        }
        self.kept = self.kept.min(nth);
        (self.unindexed).truncate(self.taken, nth, self.spill.as_mut());
        let mut commits = 0;
        while self.len() > nth {
            if self.len() == self.open_from {
                self.reopen();
                self.origins.undo_commit();
                commits += 1;
            }
            let Some(slot) = self.pop().filter(Slot::is_indexed) else {
                continue;
            };
            self.image_bytes -= image_bytes(&slot);
            let before = self.open.remove(&slot.page_no()).and_then(|it| it.before);
            let predecessor =
                before.and_then(|nth| Some((nth, self.get(nth as usize)?.body.clone())));
            if let Some((nth, Body::Dead { before })) = predecessor {
                self.open.insert(slot.page_no(), Latest { nth, before });
                self.set(nth as usize, slot.body);
                continue;
            }
            if let Some(nth) = before
                && let Some(before) = self.superseded.remove(&nth)
            {
                self.open.insert(slot.page_no(), Latest { nth, before });
            }
            if let (Body::Spilled(location), Some(spill)) = (&slot.body, &mut self.spill) {
                spill.free(location.slot);
            }
        }
        commits
    }

    /// Removes the frames after the last commit.
    pub fn discard_open(&mut self) {
        self.truncate(self.open_from);
        self.forget_pages();
    }

    /// Removes the last frame, and returns its slot if it has one.
    fn pop(&mut self) -> Option<Slot> {
        self.len -= 1;
        let chunk = self.chunks.get_mut(self.len / CHUNK);
        let chunk = chunk.filter(|chunk| chunk.len() > self.len % CHUNK);
        let slot = chunk.and_then(Vec::pop);
        self.chunks.truncate(self.len.div_ceil(CHUNK));
        slot
    }

    /// Reverts the commit in the last frame, which makes its transaction the open one again.
    fn reopen(&mut self) {
        let end = self.len().saturating_sub(1);
        let mut from = end;
        while from > self.taken && self.get(from - 1).is_some_and(|slot| slot.db_size() == 0) {
            from -= 1;
        }
        self.open_from = from;
        self.unindexed.set_commit(from, None);
        self.forget_pages();
        let mut open = std::mem::take(&mut self.open);
        for (slot, nth) in self.from(from).zip(from..) {
            let before = open.get(&slot.page_no()).map(|latest: &Latest| latest.nth);
            if let (true, Ok(nth)) = (slot.is_indexed(), u32::try_from(nth)) {
                open.insert(slot.page_no(), Latest { nth, before });
            }
        }
        self.open = open;
    }

    /// Removes all frames. Fails if a taken frame is not yet backfilled.
    pub fn restart(&mut self) -> Result<(), ViewError> {
        if self.backfilled < self.taken {
            return Err(ViewError::Refused(
                "starting over with frames that are not in the database file",
            ));
        }
        self.clear();
        Ok(())
    }

    /// Removes all frames.
    pub fn clear(&mut self) {
        self.chunks = Vec::new();
        (self.len, self.kept) = (0, 0);
        self.superseded.clear();
        self.taken = 0;
        self.backfilled = 0;
        self.open_from = 0;
        self.forget_pages();
        self.image_bytes = 0;
        self.unindexed = Unindexed::default();
        self.origins = Origins::default();
        if let Some(spill) = &mut self.spill {
            spill.clear();
        }
    }
}

fn image_bytes(slot: &Slot) -> u64 {
    match &slot.body {
        Body::Memory(image) => image.len() as u64,
        _ => 0,
    }
}
