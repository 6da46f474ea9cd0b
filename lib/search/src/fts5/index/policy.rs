//! Decides which segments to merge, and for how long.
//!
//! The work after a flush is bounded by a constant plus a multiple of the flush's size, even in a crisis. The fullest
//! level goes first. If merging falls behind, levels fill up and each merge gets more inputs, so entries are copied less
//! often and merging catches up.

use std::cmp::Reverse;

use super::Settings;
use super::merge::{self, Budget};
use super::storage::Storage;
use super::structure::{Level, MAX_SEGMENTS, Segment, Structure};
use crate::{Result, Slicing};

/// Automatic merging runs whenever this many leaves have been flushed.
const INTERVAL: u64 = 64;
/// The most inputs of an ordinary merge. Each step has to open and trim all of them.
const MAX_INPUTS: usize = 64;
/// The number of segments that is a crisis whatever the settings are.
const CROWDED: usize = MAX_SEGMENTS as usize - 100;
/// The number of levels above which empty ones are removed.
const MAX_LEVELS: usize = 32;

/// Merges the segments of a structure, which the caller writes afterwards.
pub(super) struct Merger<'a> {
    pub(super) storage: &'a Storage<'a>,
    pub(super) settings: &'a Settings,
    pub(super) structure: &'a mut Structure,
}

impl Merger<'_> {
    /// Does the merging that is due after a flush of this many leaves and tombstones.
    pub(super) fn after_flush(&mut self, leaves: u32, tombstones: u64) -> Result {
        if leaves > 0 {
            self.rebalance(0);
        }
        let amount = u64::from(leaves) + tombstones;
        let intervals = (self.structure.write_counter % INTERVAL + amount) / INTERVAL;
        self.structure.write_counter = self.structure.write_counter.wrapping_add(amount);
        let or_default = |value, default| if value > 1 { value } else { default };
        let flushed = Budget::work_for(leaves, self.settings);
        // Only a load of many gigabytes outruns merging for so long that the factor rises.
        let factor = 2 + (self.structure.segment_count() / (4 * MAX_INPUTS)) as i64;
        let mut crisis_work = flushed * factor;
        if self.settings.automerge > 0 {
            let threshold = or_default(self.settings.automerge, Settings::default().automerge);
            let leaves = (intervals * INTERVAL * self.structure.levels.len() as u64).cast_signed();
            let work = Budget::SLICE.max(flushed * 3 / 2);
            let mut budget = Budget { leaves, work };
            self.run(&mut budget, |it| it.due_level(threshold))?;
            crisis_work -= work - budget.work;
        }
        let threshold = or_default(self.settings.crisismerge, Settings::default().crisismerge);
        self.run(
            &mut Budget {
                leaves: i64::MAX,
                work: Budget::SLICE / 4 + crisis_work,
            },
            |it| {
                let threshold = if it.structure.segment_count() < CROWDED {
                    threshold
                } else {
                    2
                };
                it.fullest_level(|_, segments| segments.len() >= threshold)
            },
        )
    }

    /// Runs the `merge` command. The state between slices is the number of leaves left.
    pub(super) fn merge(&mut self, pages: i64, slicing: Slicing) -> Result<Option<i64>> {
        let mut budget = Budget {
            leaves: pages.saturating_abs(),
            work: work_limit(slicing),
        };
        if let Slicing::Next(leaves) = slicing {
            budget.leaves = leaves;
        } else if pages < 0
            && let Some(level) = self.gather()
        {
            self.step(level, usize::MAX, &mut budget)?;
        }
        let threshold = if pages < 0 {
            2
        } else {
            self.settings.usermerge.max(2)
        };
        self.run(&mut budget, |it| it.due_level(threshold))?;
        // A slice counts as at least one leaf, so that the command ends whatever other writers add.
        Ok((budget.leaves > 1 && self.due_level(threshold).is_some()).then(|| budget.leaves - 1))
    }

    /// Runs the `optimize` command.
    ///
    /// A positive state is the ID of the final merge's output; segments that are added later stay out of that merge.
    /// Otherwise, the state counts down the slices that have reduced an excessive number of segments beforehand.
    pub(super) fn optimize(&mut self, slicing: Slicing) -> Result<Option<i64>> {
        const MAX_PRELIMINARY_SLICES: i64 = 256;
        let mut budget = Budget {
            leaves: i64::MAX,
            work: work_limit(slicing),
        };
        let state = if let Slicing::Next(state) = slicing {
            state
        } else {
            0
        };
        if slicing != Slicing::Whole && (-MAX_PRELIMINARY_SLICES..=0).contains(&state) {
            self.run(&mut budget, |it| {
                it.due_level(2)
                    .filter(|_| it.structure.segment_count() > MAX_INPUTS)
            })?;
            if budget.is_spent() {
                return Ok(Some(state - 1));
            }
        }
        let output = |it: &Self, level| it.structure.output_of(level).map(|it| i64::from(it.id));
        let level = match state {
            1.. => {
                (0..self.structure.levels.len()).find(|&level| output(self, level) == Some(state))
            }
            _ => self.gather(),
        };
        match level {
            Some(level) if !self.step(level, usize::MAX, &mut budget)? => {
                Ok(Some(output(self, level).unwrap_or(state)))
            }
            _ => Ok(None),
        }
    }

    fn run(&mut self, budget: &mut Budget, choose: impl Fn(&Self) -> Option<usize>) -> Result {
        while !budget.is_spent()
            && let Some(level) = choose(self)
        {
            self.step(level, MAX_INPUTS, budget)?;
        }
        Ok(())
    }

    fn step(&mut self, level: usize, max_inputs: usize, budget: &mut Budget) -> Result<bool> {
        let count = self
            .structure
            .complete_segments(level)
            .len()
            .min(max_inputs);
        let complete = merge::step(
            self.storage,
            self.settings,
            self.structure,
            level,
            count,
            budget,
        )?;
        if complete {
            self.rebalance(level + 1);
            let levels = &mut self.structure.levels;
            while levels.pop_if(|it| it.segments.is_empty()).is_some() {}
            if levels.len() > MAX_LEVELS {
                levels.retain(|it| !it.segments.is_empty());
            }
        }
        Ok(complete)
    }

    fn fullest_level(&self, eligible: impl Fn(&Level, &[Segment]) -> bool) -> Option<usize> {
        let segments = |number| self.structure.complete_segments(number);
        let levels = self.structure.levels.iter().enumerate();
        let numbers = levels
            .filter(|&(number, level)| eligible(level, segments(number)))
            .map(|(number, _)| number);
        numbers.min_by_key(|&number| Reverse(segments(number).len()))
    }

    /// Returns a level with an unfinished merge, at least `threshold` segments, or too many tombstones.
    fn due_level(&self, threshold: usize) -> Option<usize> {
        let percent = self.settings.deletemerge as u128;
        self.fullest_level(|level, segments| {
            let rows: u128 = segments.iter().map(|it| u128::from(it.rows)).sum();
            let tombstones: u128 = segments.iter().map(|it| u128::from(it.tombstones)).sum();
            let is_sparse = (1..=100).contains(&percent)
                && tombstones > 0
                && tombstones * 100 >= rows * percent;
            level.merging > 0 || segments.len() >= threshold || is_sparse
        })
    }

    /// Moves all segments to one level and returns it, unless there is nothing to merge. A merge of all segments
    /// continues; other merges are abandoned, and their outputs become inputs.
    fn gather(&mut self) -> Option<usize> {
        let segments: Vec<_> = self.structure.segments().rev().copied().collect();
        if segments.len() < 2 && segments.iter().all(|it| it.tombstone_pages == 0) {
            return None;
        }
        let levels = &mut self.structure.levels;
        levels
            .iter()
            .position(|it| it.merging > 0 && it.merging + 1 == segments.len())
            .or_else(|| {
                // The level that a segment of this size would reach by itself leaves room for new segments below it.
                let pages: u64 = segments.iter().map(|it| u64::from(it.pages())).sum();
                let level = pages.max(4).ilog(4) as usize;
                *levels = vec![Level::default(); level];
                levels.push(Level {
                    segments,
                    ..Level::default()
                });
                Some(level)
            })
    }

    /// Keeps levels ordered by size after one has received a segment, as far as age and unfinished merges allow.
    fn rebalance(&mut self, level: usize) {
        self.lower_small_segments(level);
        let mut level = level;
        while self.raise_large_segments(level).is_some() {
            level += 1;
        }
    }

    /// Moves the oldest segments of a level to the next one if they dwarf the rest. Otherwise, each level would rewrite
    /// the result of a bulk load for the sake of a few small transactions.
    fn raise_large_segments(&mut self, level: usize) -> Option<()> {
        let source = self
            .structure
            .levels
            .get_mut(level)
            .filter(|it| it.merging == 0)?;
        let limit = source.segments.last()?.pages().max(4).saturating_mul(8);
        let count = source
            .segments
            .iter()
            .take_while(|it| it.pages() > limit)
            .count();
        for segment in Vec::from_iter(source.segments.drain(..count)) {
            self.structure.push(level + 1, segment);
        }
        (count > 0).then_some(())
    }

    /// Moves segments that are no larger than one on a lower level to that level.
    fn lower_small_segments(&mut self, level: usize) -> Option<()> {
        let levels = &mut self.structure.levels;
        let size = levels.get(level)?.segments.last()?.pages();
        let largest = |(number, it): (usize, &Level)| {
            Some((number, it.segments.iter().map(Segment::pages).max()?))
        };
        let lower = levels
            .iter()
            .enumerate()
            .take(level)
            .rev()
            .find_map(largest);
        let (target, size) = lower
            .filter(|&(_, other)| other >= size)
            .unwrap_or((level, size));
        let mut idle = levels
            .iter_mut()
            .skip(target)
            .take_while(|it| it.merging == 0);
        let target = idle.next()?;
        for source in idle {
            let kept = source
                .segments
                .iter()
                .rposition(|it| it.pages() > size)
                .map_or(0, |last| last + 1);
            target.segments.splice(..0, source.segments.drain(kept..));
            if kept > 0 {
                break;
            }
        }
        Some(())
    }
}

fn work_limit(slicing: Slicing) -> i64 {
    if slicing == Slicing::Whole {
        i64::MAX
    } else {
        Budget::SLICE
    }
}
