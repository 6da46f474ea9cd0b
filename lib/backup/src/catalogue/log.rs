//! The stretches of the log that there are, and how they follow each other.

use super::{Defect, RestorePoint};
use crate::name::LogRange;

/// All stretches of the log.
#[derive(Debug, Clone, Default)]
pub(super) struct Log {
    /// First those that are needed to have every entry that there is: both their first and their last entries rise. There may be
    /// hundreds of thousands, so that they are here only once.
    all: Vec<Found>,
    /// How many are needed.
    needed: usize,
    /// The places among these before which entries are missing.
    holes: Vec<usize>,
}

/// A stretch, and the length of its object.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Found {
    pub(super) range: LogRange,
    pub(super) bytes: u64,
}

impl Log {
    pub(super) fn new(log_ranges: Vec<(LogRange, u64)>) -> Self {
        let found = log_ranges.into_iter();
        let found = found.map(|(range, bytes)| Found { range, bytes });
        let mut log = Self {
            all: found.collect(),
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

    /// What there is of the log after an index without a hole: the first stretch has the entry after it.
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

    /// The index of the last entry that there is.
    pub(super) fn last_index(&self) -> Option<u64> {
        self.cover().last().map(|found| found.range.last)
    }

    /// Whether there are entries after this index.
    pub(super) fn has_entries_after(&self, index: u64) -> bool {
        self.last_index().is_some_and(|last| last > index)
    }

    pub(super) fn holes(&self) -> impl Iterator<Item = Defect> {
        self.holes.iter().filter_map(|hole| {
            let before = self.cover().get(hole - 1)?.range;
            let after = RestorePoint {
                index: before.last,
                time: before.until,
            };
            let next = self.cover().get(*hole)?.range.first;
            Some(Defect::Hole { after, next })
        })
    }

    /// Length of a stretch that is there.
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

/// Puts those first, in their order, that have all entries which any of `all` has, as few as can be: of those with the next entry, the
/// one that reaches furthest. Returns how many they are. `all` is in order.
fn cover(all: &mut [Found]) -> usize {
    let mut needed = 0;
    // Up to here there are entries in those that are needed, or none anywhere.
    let mut last = 0;
    let mut best: Option<(usize, Found)> = None;
    for at in 0..all.len() {
        let Some(found) = all.get(at).copied() else {
            break;
        };
        if found.range.first > last + 1 {
            // Nothing that is still to come has the entry after `last`.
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
