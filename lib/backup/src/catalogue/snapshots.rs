//! Snapshot chains: the snapshots in a backup, their completeness and their parents.

use std::collections::{BTreeMap, BTreeSet};

use super::{Defect, RestorePoint};
use crate::Time;
use crate::name::{End, Name, Part, Snapshot};

/// All snapshots, complete or not.
#[derive(Debug, Clone, Default)]
pub(super) struct Snapshots {
    all: BTreeMap<Snapshot, Objects>,
    complete: BTreeMap<Snapshot, Complete>,
}

#[derive(Debug, Clone, Default)]
struct Objects {
    /// The size of each part, by part number.
    parts: BTreeMap<u32, u64>,
    /// There can be several if the first upload appeared to fail.
    ends: BTreeSet<End>,
}

/// A snapshot that is present with all its parts and ancestors.
#[derive(Debug, Clone, Copy)]
pub(super) struct Complete {
    pub(super) end: End,
    /// The newest entry that any page may reflect, including the pages of ancestors.
    pub(super) newest: RestorePoint,
    /// The size of all parts, including those of ancestors.
    pub(super) bytes: u64,
    /// The number of incremental snapshots in the chain, including this one.
    pub(super) changes: u32,
    pub(super) parent: Option<Snapshot>,
}

impl Objects {
    /// Returns the most conservative end object: the one with the highest `newest`.
    fn end(&self) -> Option<End> {
        self.ends
            .iter()
            .max_by_key(|end| (end.newest, **end))
            .copied()
    }

    /// Returns how many of the parts that `end` announces are present.
    fn present(&self, end: &End) -> u32 {
        let present = self.parts.range(..end.parts).count();
        u32::try_from(present).unwrap_or(end.parts)
    }

    /// Returns the first missing part, if any.
    fn first_missing(&self, end: &End) -> Option<u32> {
        let mut numbers = self
            .parts
            .keys()
            .copied()
            .chain([end.parts])
            .zip(0..end.parts);
        // An end object may announce billions of parts, so iterate only over those present.
        let gap = numbers.find(|(found, expected)| found != expected);
        gap.map(|(_, missing)| missing)
    }
}

impl Snapshots {
    pub(super) fn add_part(&mut self, part: Part, bytes: u64) {
        let objects = self.all.entry(part.snapshot).or_default();
        objects.parts.insert(part.number, bytes);
    }

    pub(super) fn add_end(&mut self, end: End) {
        self.all.entry(end.snapshot).or_default().ends.insert(end);
    }

    pub(super) fn lose_part(&mut self, part: &Part) {
        if let Some(objects) = self.all.get_mut(&part.snapshot) {
            objects.parts.remove(&part.number);
        }
        self.connect();
    }

    pub(super) fn lose_end(&mut self, end: &End) {
        if let Some(objects) = self.all.get_mut(&end.snapshot) {
            objects.ends.remove(end);
        }
        self.connect();
    }

    /// Determines the complete snapshots. A parent is never newer than its child, so it is visited first.
    pub(super) fn connect(&mut self) {
        self.complete.clear();
        for (snapshot, objects) in &self.all {
            let Some(end) = objects.end() else {
                continue;
            };
            if objects.present(&end) < end.parts {
                continue;
            }
            let mut complete = Complete {
                end,
                newest: RestorePoint::new(end.newest, end.time),
                bytes: objects
                    .parts
                    .range(..end.parts)
                    .map(|(_, bytes)| bytes)
                    .sum(),
                changes: 0,
                parent: None,
            };
            if snapshot.base > 0 {
                let Some(below) = self.below(snapshot) else {
                    continue;
                };
                complete.newest = RestorePoint::new(
                    complete.newest.index.max(below.newest.index),
                    complete.newest.time.max(below.newest.time),
                );
                complete.bytes += below.bytes;
                complete.changes = below.changes + 1;
                complete.parent = Some(below.end.snapshot);
            }
            self.complete.insert(*snapshot, complete);
        }
    }

    /// Returns the best parent for an incremental snapshot: the one that allows the earliest restore points, and among
    /// those the smallest.
    pub(super) fn below(&self, snapshot: &Snapshot) -> Option<&Complete> {
        let lowest = Snapshot {
            index: snapshot.base,
            base: 0,
            attempt: 0,
            ..*snapshot
        };
        let candidates = self
            .complete
            .range(lowest..*snapshot)
            .map(|(_, found)| found);
        candidates.min_by_key(|found| (found.newest.index, found.bytes, found.end))
    }

    /// Returns the complete snapshots in index order.
    pub(super) fn complete(&self) -> impl Iterator<Item = &Complete> {
        self.complete.values()
    }

    /// Returns the chain of a complete snapshot, from its full ancestor to itself.
    pub(super) fn chain(&self, snapshot: &Snapshot) -> Vec<End> {
        let mut chain = Vec::new();
        let mut next = self.complete.get(snapshot);
        while let Some(found) = next {
            chain.push(found.end);
            next = found.parent.and_then(|below| self.complete.get(&below));
        }
        chain.reverse();
        chain
    }

    /// Returns the size of a complete snapshot and its ancestors.
    pub(super) fn bytes(&self, snapshot: &Snapshot) -> u64 {
        self.complete.get(snapshot).map_or(0, |found| found.bytes)
    }

    pub(super) fn is_complete(&self, snapshot: &Snapshot) -> bool {
        self.complete.contains_key(snapshot)
    }

    /// Returns the size of a part, if it exists.
    pub(super) fn part_bytes(&self, part: &Part) -> Option<u64> {
        let parts = &self.all.get(&part.snapshot)?.parts;
        parts.get(&part.number).copied()
    }

    /// Returns the parent of a snapshot, or the parent that it will have when complete.
    pub(super) fn parent(&self, snapshot: &Snapshot) -> Option<Snapshot> {
        if snapshot.base == 0 {
            return None;
        }
        match self.complete.get(snapshot) {
            Some(found) => found.parent,
            None => self.below(snapshot).map(|below| below.end.snapshot),
        }
    }

    pub(super) fn all(&self) -> impl DoubleEndedIterator<Item = &Snapshot> {
        self.all.keys()
    }

    /// Returns whether a snapshot has an end object.
    pub(super) fn has_end(&self, snapshot: &Snapshot) -> bool {
        let objects = self.all.get(snapshot);
        objects.is_some_and(|objects| !objects.ends.is_empty())
    }

    /// Returns the names of a snapshot's objects in deletion order. End objects come first, so a partly deleted
    /// snapshot never appears complete.
    pub(super) fn names(&self, snapshot: &Snapshot) -> impl Iterator<Item = Name> {
        let objects = self.all.get(snapshot).into_iter();
        let snapshot = *snapshot;
        objects.flat_map(move |objects| {
            let ends = objects.ends.iter().copied().map(Name::End);
            let parts = objects.parts.keys();
            ends.chain(parts.map(move |number| {
                let number = *number;
                Name::Part(Part { snapshot, number })
            }))
        })
    }

    /// The index and the time of the newest page in any snapshot.
    pub(super) fn latest(&self) -> Option<(u64, Time)> {
        let ends = self.all.values().filter_map(Objects::end);
        ends.map(|end| (end.newest, end.time)).max()
    }

    pub(super) fn defects(&self) -> Vec<Defect> {
        let of = |(snapshot, objects): (&Snapshot, &Objects)| {
            let end = objects.end()?;
            if self.complete.contains_key(snapshot) {
                return None;
            }
            let Some(number) = objects.first_missing(&end) else {
                return Some(Defect::Base(end));
            };
            Some(Defect::Parts {
                end,
                missing: end.parts - objects.present(&end),
                first: Part {
                    snapshot: *snapshot,
                    number,
                },
            })
        };
        self.all.iter().filter_map(of).collect()
    }
}
