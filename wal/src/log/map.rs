//! The in-memory index of the log: eight bytes per entry, a file per segment, and the first index of each term.
//!
//! Segments are kept in the order in which they were written. In that order `first` never decreases and index ranges
//! never overlap, because superseded entries are removed from the older segments. A segment whose entries were all
//! superseded stays in the list until compaction passes it.

use std::collections::VecDeque;
use std::sync::Arc;

use super::encode::Placed;
use super::{DamagedRange, TermRun};
use crate::backend::BackendFile;
use crate::error::Error;
use crate::record::{RecordAddress, stored_bytes};
use crate::segment::SegmentHeader;

/// The payload length that marks an entry as corrupt.
const DAMAGED: u32 = u32::MAX;

/// The location of a record within its segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Slot {
    /// Offset of the record's header.
    offset: u32,
    /// Length of its payload, or [`DAMAGED`].
    len: u32,
}

impl Slot {
    pub fn good(offset: u32, len: u32) -> Slot {
        Slot { offset, len }
    }

    pub fn damaged(offset: u32) -> Slot {
        Slot {
            offset,
            len: DAMAGED,
        }
    }
}

/// Returns the size on disk of a record with `len` payload bytes.
fn stored(len: u32) -> u64 {
    stored_bytes(len).map_or(0, u64::from)
}

#[derive(Debug)]
pub(super) struct Segment {
    pub header: SegmentHeader,
    pub name: String,
    pub file: Arc<dyn BackendFile>,
    /// Index of the entry in `slots[0]`. If there are no slots, the index that follows the older segments' entries.
    first: u64,
    slots: Vec<Slot>,
    /// Whether any entry of this segment is or was corrupt.
    damaged: bool,
}

impl Segment {
    /// One past the last live entry.
    fn end(&self) -> u64 {
        self.first + self.slots.len() as u64
    }

    /// Returns the size on disk of the intact entries from `index` onwards.
    fn bytes_from(&self, index: u64) -> u64 {
        let skip = usize::try_from(index.saturating_sub(self.first)).unwrap_or(usize::MAX);
        let slots = self.slots.get(skip..).unwrap_or_default();
        if self.damaged {
            let good = slots.iter().filter(|slot| slot.len != DAMAGED);
            return good.map(|slot| stored(slot.len)).sum();
        }
        match (slots.first(), slots.last()) {
            (Some(first), Some(last)) => u64::from(last.offset - first.offset) + stored(last.len),
            _ => 0,
        }
    }

    fn location(&self, offset: u32, len: u32) -> Location {
        Location {
            file: Arc::clone(&self.file),
            name: self.name.clone(),
            address: self.header.address(offset),
            len,
        }
    }
}

/// The location of an entry, usable after the lock is released.
#[derive(Debug, Clone)]
pub(super) struct Location {
    pub file: Arc<dyn BackendFile>,
    pub name: String,
    pub address: RecordAddress,
    /// Length of the payload in bytes.
    pub len: u32,
}

impl Location {
    pub fn damaged(&self, index: u64) -> Error {
        Error::Damaged {
            file: self.name.clone(),
            offset: u64::from(self.address.offset),
            index: Some(index),
            term: None,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Map {
    segments: VecDeque<Segment>,
    /// Index and term of the entry before the log's first.
    base: (u64, u64),
    last: u64,
    /// Ascending by index; covers (base, last].
    runs: Vec<TermRun>,
    /// Ascending by index.
    damaged: Vec<DamagedRange>,
}

impl Map {
    pub fn base(&self) -> (u64, u64) {
        self.base
    }

    pub fn first_index(&self) -> u64 {
        self.base.0 + 1
    }

    pub fn last_index(&self) -> u64 {
        self.last
    }

    pub fn damaged(&self) -> &[DamagedRange] {
        &self.damaged
    }

    /// Returns whether segments, entries and terms are consistent. This holds between all operations.
    pub fn is_consistent(&self) -> bool {
        let mut next = self.first_index();
        let is_next = |segment: &Segment| {
            let follows = segment.first == next;
            next = segment.end();
            follows
        };
        let entries = self.segments.iter().all(is_next) && next == self.last + 1;
        let runs = || self.runs.iter().map(|run| run.first_index);
        let terms = runs().is_sorted_by(|run, next| run < next)
            && runs().next_back().is_none_or(|last| last <= self.last)
            && runs().next() == (self.last > self.base.0).then(|| self.first_index());
        entries && terms
    }

    /// Returns the size on disk of the entries from `index` onwards.
    pub fn bytes_from(&self, index: u64) -> u64 {
        let segments = self.segments.iter();
        segments.map(|segment| segment.bytes_from(index)).sum()
    }

    pub fn oldest(&self) -> Option<&Segment> {
        self.segments.front()
    }

    pub fn newest(&self) -> Option<&Segment> {
        self.segments.back()
    }

    /// Adds an empty segment.
    pub fn push_segment(
        &mut self,
        header: SegmentHeader,
        name: String,
        file: Arc<dyn BackendFile>,
    ) {
        self.segments.push_back(Segment {
            header,
            name,
            file,
            first: self.last + 1,
            slots: Vec::new(),
            damaged: false,
        });
    }

    /// Restarts the log after `base`, keeping only the newest segment, which has no entries yet. Returns the other
    /// segments.
    pub fn restart(&mut self, base: (u64, u64)) -> Vec<Segment> {
        self.runs.clear();
        self.damaged.clear();
        self.set_base(base);
        let mut dropped: Vec<Segment> = std::mem::take(&mut self.segments).into();
        if let Some(mut newest) = dropped.pop() {
            newest.first = base.0 + 1;
            newest.slots.clear();
            self.segments.push_back(newest);
        }
        dropped
    }

    /// Removes the entries from `index` onwards.
    pub fn supersede(&mut self, index: u64) {
        if index > self.last {
            return self.damaged.retain(|d| d.first < index);
        }
        for segment in self.segments.iter_mut().rev() {
            if segment.end() <= index && segment.first <= index {
                break;
            }
            let keep = index.saturating_sub(segment.first);
            segment
                .slots
                .truncate(usize::try_from(keep).unwrap_or(usize::MAX));
            segment.first = segment.first.min(index);
        }
        self.runs.retain(|run| run.first_index < index);
        self.damaged.retain(|d| d.first < index);
        for range in &mut self.damaged {
            if range.last.is_some_and(|last| last >= index) {
                range.last = Some(index - 1);
                range.term = None;
            }
        }
        self.last = index - 1;
        debug_assert!(
            self.runs.last().is_none_or(|run| run.first_index < index),
            "terms of entries that are gone"
        );
    }

    /// Appends an entry to the newest segment. All earlier entries of that segment must have been added this way too.
    pub fn push_entry(&mut self, term: u64, slot: Slot) {
        let index = self.last + 1;
        if let Some(segment) = self.segments.back_mut() {
            segment.slots.push(slot);
            segment.damaged |= slot.len == DAMAGED;
        }
        if self.runs.last().is_none_or(|run| run.term != term) {
            self.runs.push(TermRun {
                first_index: index,
                term,
            });
        }
        self.last = index;
    }

    /// Appends entries to the newest segment, superseding any existing entries from the first index onwards.
    pub fn push_entries(&mut self, entries: &[Placed]) {
        if let Some(first) = entries.first() {
            self.supersede(first.index);
        }
        for entry in entries {
            self.push_entry(entry.term, Slot::good(entry.offset, entry.len));
        }
    }

    /// Appends corrupt entries up to index `last`. Unknown terms are stored as 0.
    pub fn push_damaged(&mut self, file: String, offset: u32, last: u64, term: Option<u64>) {
        let first = self.last + 1;
        let before = self.term(self.last).ok();
        while self.last < last {
            // Terms never decrease, so all entries between two entries of the same term have that term.
            let known = if self.last + 1 == last || term == before {
                term
            } else {
                None
            };
            self.push_entry(known.unwrap_or(0), Slot::damaged(offset));
        }
        self.damaged.push(DamagedRange {
            file,
            offset: u64::from(offset),
            first,
            last: Some(last),
            term,
        });
    }

    /// Sets the entry after which an empty log continues.
    pub fn set_base(&mut self, base: (u64, u64)) {
        self.base = base;
        self.last = base.0;
    }

    /// Records corruption that lies before the first entry or after the last.
    pub fn note_damage(&mut self, range: DamagedRange) {
        self.damaged.push(range);
    }

    fn bounds(&self, index: u64) -> Result<(), Error> {
        if index <= self.base.0 {
            return Err(Error::Compacted {
                index,
                first: self.first_index(),
            });
        }
        if index > self.last {
            return Err(Error::PastEnd {
                index,
                last: self.last,
            });
        }
        Ok(())
    }

    pub fn term(&self, index: u64) -> Result<u64, Error> {
        if index == self.base.0 {
            return Ok(self.base.1);
        }
        self.bounds(index)?;
        let run = self.runs.partition_point(|run| run.first_index <= index);
        match run.checked_sub(1).and_then(|run| self.runs.get(run)) {
            Some(run) if run.term != 0 => Ok(run.term),
            _ => Err(self.damage_at(index)),
        }
    }

    pub fn term_runs(&self) -> Vec<TermRun> {
        self.runs.clone()
    }

    /// Returns the error for an entry that is known to be corrupt.
    fn damage_at(&self, index: u64) -> Error {
        let range = self
            .damaged
            .iter()
            .find(|d| d.first <= index && d.last.is_none_or(|last| index <= last));
        Error::Damaged {
            file: range.map(|d| d.file.clone()).unwrap_or_default(),
            offset: range.map(|d| d.offset).unwrap_or_default(),
            index: Some(index),
            term: range.and_then(|d| d.term.filter(|_| d.last == Some(index))),
        }
    }

    fn segment_of(&self, index: u64) -> Option<&Segment> {
        let after = self
            .segments
            .partition_point(|segment| segment.first <= index);
        self.segments.get(after.checked_sub(1)?)
    }

    pub fn locate(&self, index: u64) -> Result<Location, Error> {
        self.bounds(index)?;
        let found = self.segment_of(index).and_then(|segment| {
            let slot = segment
                .slots
                .get(usize::try_from(index - segment.first).ok()?)?;
            (slot.len != DAMAGED).then(|| segment.location(slot.offset, slot.len))
        });
        found.ok_or_else(|| self.damage_at(index))
    }

    /// Returns whether entry `index` is still at `location`. If so, bytes read from there earlier belong to that entry.
    pub fn still_at(&self, index: u64, location: &Location) -> bool {
        self.locate(index)
            .is_ok_and(|now| now.address == location.address)
    }

    /// Returns offset and payload length of the consecutive intact entries in `lo..hi` that share the segment of `lo`.
    pub fn neighbours(&self, lo: u64, hi: u64) -> impl Iterator<Item = (u32, u32)> + '_ {
        let segment = self.segment_of(lo);
        let skip = segment.map_or(0, |s| usize::try_from(lo - s.first).unwrap_or(usize::MAX));
        let count = usize::try_from(hi.saturating_sub(lo)).unwrap_or(usize::MAX);
        let slots = segment.map(|s| s.slots.as_slice()).unwrap_or_default();
        slots
            .iter()
            .skip(skip)
            .take(count)
            .take_while(|s| s.len != DAMAGED)
            .map(|s| (s.offset, s.len))
    }

    /// Returns whether [`take_front`](Map::take_front) would remove a segment.
    pub fn can_take_front(&self, first: u64) -> bool {
        self.segments.len() > 1 && self.oldest().is_some_and(|oldest| oldest.end() <= first)
    }

    /// Removes and returns the oldest segments that contain only entries before `first`. The newest segment always
    /// stays.
    pub fn take_front(&mut self, first: u64) -> Vec<Segment> {
        let mut taken = Vec::new();
        while self.segments.len() > 1
            && let Some(segment) = self.segments.pop_front_if(|oldest| oldest.end() <= first)
        {
            taken.push(segment);
        }
        if !taken.is_empty()
            && let Some(oldest) = self.segments.front()
        {
            let index = oldest.first - 1;
            // Zero marks a term that was lost to corruption.
            self.base = (index, self.term(index).unwrap_or(0));
            self.runs.retain_mut(|run| run.first_index > index);
            let rest = self
                .runs
                .first()
                .map_or(self.last, |run| run.first_index - 1);
            if rest > index {
                let (first_index, term) = (index + 1, self.base.1);
                self.runs.insert(0, TermRun { first_index, term });
            }
            self.damaged
                .retain(|d| d.last.is_none_or(|last| last > index));
            for range in &mut self.damaged {
                range.first = range.first.max(index + 1);
            }
        }
        taken
    }
}
