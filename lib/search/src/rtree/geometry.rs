//! Bounding boxes, and the heuristics that keep them small: least enlargement, and the R* split of Beckmann et al.

use std::ops::{Deref, DerefMut};

pub(super) const MAX_DIMENSIONS: usize = 5;

/// The minimum and maximum in one dimension. A double holds both coordinate types exactly.
pub(super) type Interval = [f64; 2];

/// A box, which dereferences to its intervals.
#[derive(Debug, Clone, Copy)]
pub(super) struct Bounds {
    intervals: [Interval; MAX_DIMENSIONS],
    dimensions: usize,
}

impl Bounds {
    /// Creates a box that contains no point.
    pub fn empty(dimensions: usize) -> Self {
        Self {
            intervals: [[f64::INFINITY, f64::NEG_INFINITY]; MAX_DIMENSIONS],
            dimensions,
        }
    }

    pub fn union(mut self, other: &[Interval]) -> Self {
        enlarge(&mut self, other);
        self
    }
}

impl Deref for Bounds {
    type Target = [Interval];

    fn deref(&self) -> &[Interval] {
        self.intervals.get(..self.dimensions).unwrap_or_default()
    }
}

impl DerefMut for Bounds {
    fn deref_mut(&mut self) -> &mut [Interval] {
        self.intervals
            .get_mut(..self.dimensions)
            .unwrap_or_default()
    }
}

// Unlike `f64::min` and `f64::max`, these are one instruction each.
fn min(a: f64, b: f64) -> f64 {
    if a < b { a } else { b }
}

fn max(a: f64, b: f64) -> f64 {
    if a > b { a } else { b }
}

/// The length is capped just above that of any finite interval, so that infinite boxes have comparable areas.
fn length([low, high]: Interval) -> f64 {
    min(high - low, 1e39)
}

fn hull(a: Interval, b: Interval) -> Interval {
    [min(a[0], b[0]), max(a[1], b[1])]
}

pub(super) fn enlarge(bounds: &mut [Interval], other: &[Interval]) {
    for (interval, &other) in bounds.iter_mut().zip(other) {
        *interval = hull(*interval, other);
    }
}

pub(super) fn contains(outer: &[Interval], inner: &[Interval]) -> bool {
    outer
        .iter()
        .zip(inner)
        .all(|(outer, inner)| outer[0] <= inner[0] && inner[1] <= outer[1])
}

fn area(bounds: &[Interval]) -> f64 {
    bounds.iter().copied().map(length).product()
}

fn margin(bounds: &[Interval]) -> f64 {
    bounds.iter().copied().map(length).sum()
}

fn overlap(a: &[Interval], b: &[Interval]) -> f64 {
    let common = a
        .iter()
        .zip(b)
        .map(|(a, b)| length([max(a[0], b[0]), min(a[1], b[1])]));
    common.map(|length| max(length, 0.0)).product()
}

/// Returns the index of the box that grows least by including `new`. The margin decides between boxes without area.
pub(super) fn least_enlarged<'a>(
    boxes: impl Iterator<Item = &'a [Interval]>,
    new: &[Interval],
) -> usize {
    let (mut best, mut least) = (0, (f64::INFINITY, 0.0, 0.0));
    for (index, bounds) in boxes.enumerate() {
        let (mut area, mut new_area, mut margin_growth) = (1.0, 1.0, 0.0);
        for (&interval, &new) in bounds.iter().zip(new) {
            let (before, after) = (length(interval), length(hull(interval, new)));
            area *= before;
            new_area *= after;
            margin_growth += after - before;
        }
        let cost = (new_area - area, margin_growth, area);
        if cost < least {
            (best, least) = (index, cost);
        }
    }
    best
}

/// Reorders the cells and returns the index at which to split them. The axis is the one whose possible splits have the
/// least total margin; the index minimizes overlap, then area, then imbalance.
pub(super) fn split(cells: &mut Vec<(i64, &[Interval])>, dimensions: usize) -> usize {
    let count = cells.len();
    let fewest = count * 2 / 5;
    let include = |bounds: &mut Bounds, cell: &(i64, &[Interval])| {
        enlarge(bounds, cell.1);
        Some(*bounds)
    };
    let (mut best, mut least_margin) = (count / 2, f64::INFINITY);
    let mut sorted = cells.clone();
    for axis in 0..dimensions {
        let key = |cell: &(i64, &[Interval])| cell.1.get(axis).copied().unwrap_or_default();
        sorted.sort_by(|a, b| {
            let (a, b) = (key(a), key(b));
            a[0].total_cmp(&b[0]).then_with(|| a[1].total_cmp(&b[1]))
        });
        let empty = Bounds::empty(dimensions);
        let prefixes = std::iter::once(empty).chain(sorted.iter().scan(empty, include));
        let suffixes: Vec<Bounds> = sorted.iter().rev().scan(empty, include).collect();
        let splits = prefixes.zip(suffixes.iter().rev()).enumerate();
        let (mut margins, mut best_of_axis, mut least) = (0.0, count / 2, (f64::INFINITY, 0.0, 0));
        for (index, (left, right)) in splits.take(count - fewest + 1).skip(fewest) {
            margins += margin(&left) + margin(right);
            let cost = (
                overlap(&left, right),
                area(&left) + area(right),
                index.abs_diff(count / 2),
            );
            if cost < least {
                (best_of_axis, least) = (index, cost);
            }
        }
        if margins < least_margin {
            (best, least_margin) = (best_of_axis, margins);
            cells.clone_from(&sorted);
        }
    }
    best
}
