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

use std::collections::{HashMap, HashSet};

use bytes::Bytes;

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
}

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
    /// All chunks but the last are full.
    chunks: Vec<Vec<Slot>>,
    /// Frames `1..=taken` belong to transactions that were taken.
    pub taken: usize,
    /// Frames 1..=backfilled are in the database file. Never above `taken`.
    pub backfilled: usize,
    /// Start of the open transaction, just after the last commit frame. Never below `taken`.
    open_from: usize,
    /// The pages that the open transaction has changed.
    open: HashMap<u32, Latest>,
    /// Size of the pages in memory, in bytes.
    image_bytes: u64,
    /// The file for pages that exceed the memory limit.
    pub spill: Option<Spill>,
    /// While the open transaction rewrites the database: the pages that had frames before it.
    pub rewriting: Option<HashSet<u32>>,
    pub unindexed: Unindexed,
}

impl Frames {
    pub fn len(&self) -> usize {
        match self.chunks.split_last() {
            Some((last, full)) => full.len() * CHUNK + last.len(),
            None => 0,
        }
    }

    /// Returns whether all backfilled frames are taken and all taken frames are committed.
    pub fn is_consistent(&self) -> bool {
        let order = [self.backfilled, self.taken, self.open_from, self.len()];
        order.is_sorted() && self.open.len() <= self.len() - self.open_from
    }

    pub fn get(&self, nth: usize) -> Option<&Slot> {
        self.chunks.get(nth / CHUNK)?.get(nth % CHUNK)
    }

    /// Returns the slots from `nth` onwards.
    pub fn from(&self, nth: usize) -> impl DoubleEndedIterator<Item = &Slot> {
        let (chunk, within) = (nth / CHUNK, nth % CHUNK);
        let first = self.chunks.get(chunk).and_then(|chunk| chunk.get(within..));
        let rest = self.chunks.get(chunk + 1..).unwrap_or_default();
        first
            .unwrap_or_default()
            .iter()
            .chain(rest.iter().flatten())
    }

    /// Returns the total memory used, in bytes.
    #[cfg(test)]
    pub fn memory_bytes(&self) -> u64 {
        let slots = self.chunks.len() * CHUNK * size_of::<Slot>();
        let index = self.open.capacity() * (size_of::<(u32, Latest)>() + 1);
        let spill = self.spill.as_ref().map_or(0, Spill::memory_bytes);
        (slots + index) as u64 + self.image_bytes + spill
    }

    pub fn image_bytes(&self) -> u64 {
        self.image_bytes
    }

    /// Returns the index of the open transaction's first frame.
    pub fn open_from(&self) -> usize {
        self.open_from
    }

    /// Returns the number of pages that the open transaction has changed.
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
        let nth = u32::try_from(self.len()).unwrap_or(u32::MAX);
        let replaced = self.open.get(&slot.page_no()).copied();
        if let Some(Latest { nth, before }) = replaced {
            self.set(nth as usize, Body::Dead { before });
        }
        let before = replaced.map(|latest| latest.nth);
        self.open.insert(slot.page_no(), Latest { nth, before });
        let commits = slot.db_size() != 0;
        self.append(slot);
        if commits {
            self.open_from = self.len();
            self.forget_pages();
        }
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
        match self.chunks.last_mut() {
            Some(last) if last.len() < CHUNK => last.push(slot),
            _ => {
                let mut chunk = Vec::with_capacity(CHUNK);
                chunk.push(slot);
                self.chunks.push(chunk);
            }
        }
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
                spill.free(*location);
            }
            slot.body = body;
            self.image_bytes += image_bytes(slot);
        }
    }

    /// Removes the slots from `nth` onwards. Returns the number of commit frames among them.
    pub fn truncate(&mut self, nth: usize) -> u64 {
        self.unindexed.remove(nth..usize::MAX, self.spill.as_mut());
        let mut commits = 0;
        while self.len() > nth {
            if self.len() == self.open_from {
                self.reopen();
                commits += 1;
            }
            let Some(slot) = self.pop() else { break };
            self.image_bytes -= image_bytes(&slot);
            let before = self.open.remove(&slot.page_no()).and_then(|it| it.before);
            let predecessor =
                before.and_then(|nth| Some((nth, self.get(nth as usize)?.body.clone())));
            if let Some((nth, Body::Dead { before })) = predecessor {
                self.open.insert(slot.page_no(), Latest { nth, before });
                self.set(nth as usize, slot.body);
            } else if let (Body::Spilled(location), Some(spill)) = (&slot.body, &mut self.spill) {
                spill.free(*location);
            }
        }
        commits
    }

    /// Removes the frames after the last commit.
    pub fn discard_open(&mut self) {
        self.truncate(self.open_from);
        self.forget_pages();
    }

    fn pop(&mut self) -> Option<Slot> {
        let chunk = self.chunks.last_mut()?;
        let slot = chunk.pop();
        if chunk.is_empty() {
            self.chunks.pop();
        }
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
        self.forget_pages();
        let mut open = std::mem::take(&mut self.open);
        for (slot, nth) in self.from(from).zip(from..) {
            let before = open.get(&slot.page_no()).map(|latest: &Latest| latest.nth);
            if let Ok(nth) = u32::try_from(nth) {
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
        self.taken = 0;
        self.backfilled = 0;
        self.open_from = 0;
        self.forget_pages();
        self.image_bytes = 0;
        self.unindexed = Unindexed::default();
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
