//! Log coverage: the log objects in a backup, a minimal set that covers them, and the gaps.

use super::{Defect, RestorePoint};
use crate::name::LogRange;

/// All log objects of a history.
#[derive(Debug, Clone, Default)]
pub(super) struct Log {
    /// Starts with the minimal cover, in which both first and last indexes ascend, followed by the redundant objects.
    /// There may be hundreds of thousands, so each is stored only once.
    all: Vec<Found>,
    /// The length of the minimal cover.
    needed: usize,
    /// The positions in the cover that follow a gap.
    holes: Vec<usize>,
}

/// A log range and the size of its object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Found {
    pub(super) range: LogRange,
    pub(super) bytes: u64,
}

impl Log {
    pub(super) fn new(all: Vec<Found>) -> Self {
        let mut log = Self {
            all,
            ..Self::default()
        };
        log.connect();
        log
    }

    fn connect(&mut self) {
        self.all.sort_unstable();
        self.all.dedup();
        self.needed = cover(&mut self.all);
        let pairs = self.cover().iter().zip(self.cover().iter().skip(1));
        let is_hole = |(one, other): (&Found, &Found)| other.range.first > one.range.last + 1;
        let holes = (1..).zip(pairs).filter(|(_, pair)| is_hole(*pair));
        self.holes = holes.map(|(at, _)| at).collect();
    }

    pub(super) fn cover(&self) -> &[Found] {
        self.all.get(..self.needed).unwrap_or_default()
    }

    pub(super) fn all(&self) -> &[Found] {
        &self.all
    }

    /// Returns the gapless run of objects that starts with the entry after `index`.
    pub(super) fn after(&self, index: u64) -> &[Found] {
        let cover = self.cover();
        let begin = cover.partition_point(|found| found.range.last <= index);
        let has_next = |found: &Found| found.range.first <= index + 1;
        if !cover.get(begin).is_some_and(has_next) {
            return &[];
        }
        let hole = self.holes.partition_point(|hole| *hole <= begin);
        let end = self.holes.get(hole).copied().unwrap_or(cover.len());
        cover.get(begin..end).unwrap_or_default()
    }

    /// Returns the index of the last entry.
    pub(super) fn last_index(&self) -> Option<u64> {
        self.cover().last().map(|found| found.range.last)
    }

    /// Returns whether there are entries after `index`.
    pub(super) fn has_entries_after(&self, index: u64) -> bool {
        self.last_index().is_some_and(|last| last > index)
    }

    pub(super) fn holes(&self) -> impl Iterator<Item = Defect> {
        self.holes.iter().filter_map(|hole| {
            let before = self.cover().get(hole - 1)?.range;
            let after = RestorePoint::new(before.last, before.until);
            let next = self.cover().get(*hole)?.range.first;
            Some(Defect::Hole { after, next })
        })
    }

    /// Returns the size of an object, if it exists.
    pub(super) fn bytes(&self, range: &LogRange) -> Option<u64> {
        let cover = self.cover();
        let position = cover.binary_search_by_key(range, |found| found.range);
        let found = position.ok().and_then(|position| cover.get(position));
        let found = found.or_else(|| {
            let mut spare = self.all.iter().skip(self.needed);
            spare.find(|found| found.range == *range)
        });
        found.map(|found| found.bytes)
    }

    pub(super) fn lose(&mut self, range: &LogRange) {
        self.all.retain(|found| found.range != *range);
        self.connect();
    }
}

/// Moves a minimal cover of all entries to the front of the sorted slice `all`, and returns its length. Among the
/// objects that contain the next entry, it greedily chooses the one that reaches furthest.
fn cover(all: &mut [Found]) -> usize {
    let mut needed = 0;
    // Every entry up to this index is either covered or in no object.
    let mut last = 0;
    let mut best: Option<(usize, Found)> = None;
    for at in 0..all.len() {
        let Some(found) = all.get(at).copied() else {
            break;
        };
        if found.range.first > last + 1 {
            // No later object contains the entry after `last`.
            if let Some((position, best)) = best.take() {
                last = best.range.last;
                all.swap(needed, position);
                needed += 1;
            }
            last = last.max(found.range.first - 1);
        }
        if found.range.last > best.map_or(last, |(_, best)| best.range.last) {
            best = Some((at, found));
        }
    }
    if let Some((position, _)) = best {
        all.swap(needed, position);
        needed += 1;
    }
    needed
}
