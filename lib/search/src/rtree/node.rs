//! The format of a node. All numbers are big-endian, and all nodes have the size of the root.
//!
//! | Bytes | Content |
//! |---|---|
//! | 2 | in the root, the tree's depth: 0 if the root is a leaf |
//! | 2 | the number of cells |
//! | 8 + 8 × dimensions for each cell | a rowid or a child's number; each dimension's minimum and maximum |
//! | the rest | unused |

use std::ops::RangeInclusive;

use super::geometry::{Bounds, Interval};
use crate::{Error, Result, ValueRef};

pub(super) const ROOT: i64 = 1;
pub(super) const MAX_DEPTH: u16 = 40;
const HEADER_SIZE: usize = 4;
const MAX_CELLS: usize = 51;
/// The part of a page that is left for the B-tree's own data.
const PAGE_OVERHEAD: usize = 64;
const NODE_SIZES: RangeInclusive<usize> = 512 - PAGE_OVERHEAD..=65536;

/// How a coordinate is stored in its 32 bits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum CoordinateType {
    Real,
    Integer,
}

#[allow(clippy::cast_possible_truncation, reason = "coordinates have 32 bits")]
impl CoordinateType {
    /// Converts a client's values. Reals are rounded outward; integers are truncated and saturated.
    pub(super) fn interval(self, low: ValueRef<'_>, high: ValueRef<'_>) -> Interval {
        if self == Self::Integer {
            return [low, high]
                .map(|it| it.to_integer().clamp(i32::MIN.into(), i32::MAX.into()) as f64);
        }
        let round_up = |exact: f64| match exact as f32 {
            nearest if f64::from(nearest) < exact => f64::from(nearest.next_up()),
            nearest => f64::from(nearest),
        };
        [-round_up(-low.to_real()), round_up(high.to_real())]
    }

    pub(super) fn value(self, coordinate: f64) -> ValueRef<'static> {
        match self {
            Self::Real if coordinate.is_nan() => ValueRef::Null,
            Self::Real => ValueRef::Real(coordinate),
            Self::Integer => ValueRef::Integer(coordinate as i64),
        }
    }

    fn decode(self, bytes: [u8; 4]) -> f64 {
        match self {
            Self::Real => f32::from_be_bytes(bytes).into(),
            Self::Integer => i32::from_be_bytes(bytes).into(),
        }
    }

    fn encode(self, coordinate: f64) -> [u8; 4] {
        match self {
            Self::Real => (coordinate as f32).to_be_bytes(),
            Self::Integer => (coordinate as i32).to_be_bytes(),
        }
    }
}

/// The shape of a table's cells.
#[derive(Debug, Clone, Copy)]
pub(super) struct Layout {
    pub dimensions: usize,
    pub kind: CoordinateType,
}

impl Layout {
    fn cell_size(self) -> usize {
        8 + 8 * self.dimensions
    }

    /// Returns the node size of a new table.
    pub fn node_size(self, page_size: usize) -> usize {
        let largest = HEADER_SIZE + MAX_CELLS * self.cell_size();
        page_size
            .saturating_sub(PAGE_OVERHEAD)
            .clamp(*NODE_SIZES.start(), largest)
    }
}

/// Returns the depth and the number of cells.
pub(super) fn header(bytes: &[u8]) -> Option<(u16, usize)> {
    let &[a, b, c, d] = bytes.first_chunk()?;
    Some((
        u16::from_be_bytes([a, b]),
        u16::from_be_bytes([c, d]).into(),
    ))
}

/// A decoded node.
#[derive(Debug, Clone)]
pub(super) struct Node {
    layout: Layout,
    /// The encoded size.
    pub size: usize,
    /// Meaningful only in the root; see [`Node::tree_depth`].
    pub depth: u16,
    ids: Vec<i64>,
    intervals: Vec<Interval>,
}

impl Node {
    pub fn new(layout: Layout, size: usize) -> Self {
        Self {
            layout,
            size,
            depth: 0,
            ids: Vec::with_capacity(MAX_CELLS + 1),
            intervals: Vec::with_capacity((MAX_CELLS + 1) * layout.dimensions),
        }
    }

    pub fn decode(layout: Layout, data: ValueRef<'_>) -> Result<Self> {
        let bytes = data.to_bytes().unwrap_or_default();
        let (depth, count) = header(&bytes).ok_or(Error::Corrupt)?;
        let cells = bytes.get(HEADER_SIZE..HEADER_SIZE + count * layout.cell_size());
        let cells = cells.filter(|_| count <= MAX_CELLS).ok_or(Error::Corrupt)?;
        let mut node = Self {
            depth,
            ..Self::new(layout, bytes.len())
        };
        for cell in cells.chunks_exact(layout.cell_size()) {
            let (id, coordinates) = cell.split_first_chunk().ok_or(Error::Corrupt)?;
            node.ids.push(i64::from_be_bytes(*id));
            for &[low, high] in coordinates.as_chunks().0.as_chunks().0 {
                node.intervals
                    .push([layout.kind.decode(low), layout.kind.decode(high)]);
            }
        }
        Ok(node)
    }

    pub fn encode(&self) -> Result<Vec<u8>> {
        let count = u16::try_from(self.len())
            .ok()
            .filter(|_| self.len() <= self.capacity());
        let mut bytes = Vec::with_capacity(self.size);
        bytes.extend(self.depth.to_be_bytes());
        bytes.extend(count.ok_or(Error::Corrupt)?.to_be_bytes());
        for (id, bounds) in self.cells() {
            bytes.extend(id.to_be_bytes());
            for &coordinate in bounds.as_flattened() {
                bytes.extend(self.layout.kind.encode(coordinate));
            }
        }
        bytes.resize(self.size, 0);
        Ok(bytes)
    }

    /// Validates this node as the root, and returns the tree's depth.
    pub fn tree_depth(&self) -> Result<u16> {
        let is_valid = self.depth <= MAX_DEPTH && NODE_SIZES.contains(&self.size);
        is_valid.then_some(self.depth).ok_or(Error::Corrupt)
    }

    pub fn len(&self) -> usize {
        self.ids.len()
    }

    pub fn capacity(&self) -> usize {
        (self.size.saturating_sub(HEADER_SIZE) / self.layout.cell_size()).min(MAX_CELLS)
    }

    pub fn heap_size(&self) -> usize {
        self.ids.capacity() * size_of::<i64>() + self.intervals.capacity() * size_of::<Interval>()
    }

    pub fn ids(&self) -> &[i64] {
        &self.ids
    }

    pub fn boxes(&self) -> std::slice::ChunksExact<'_, Interval> {
        self.intervals.chunks_exact(self.layout.dimensions)
    }

    pub fn cells(&self) -> impl DoubleEndedIterator<Item = (i64, &[Interval])> {
        self.ids.iter().copied().zip(self.boxes())
    }

    pub fn cell(&self, index: usize) -> Option<(i64, &[Interval])> {
        Some((*self.ids.get(index)?, self.intervals.get(self.span(index))?))
    }

    /// Returns the box that encloses all cells.
    pub fn bounds(&self) -> Bounds {
        self.boxes()
            .fold(Bounds::empty(self.layout.dimensions), Bounds::union)
    }

    /// Returns the box of a cell that must exist.
    pub fn find(&self, id: i64) -> Result<&[Interval]> {
        self.intervals
            .get(self.span(self.position(id)?))
            .ok_or(Error::Corrupt)
    }

    pub fn find_mut(&mut self, id: i64) -> Result<&mut [Interval]> {
        let span = self.span(self.position(id)?);
        self.intervals.get_mut(span).ok_or(Error::Corrupt)
    }

    pub fn push(&mut self, id: i64, bounds: &[Interval]) {
        self.ids.push(id);
        self.intervals.extend_from_slice(bounds);
    }

    pub fn remove(&mut self, id: i64) -> Result {
        let index = self.position(id)?;
        self.ids.remove(index);
        self.intervals.drain(self.span(index));
        Ok(())
    }

    /// Distributes the cells over two new nodes, the fuller one first.
    pub fn split(&self) -> [Self; 2] {
        let mut cells = self.cells().collect();
        let index = super::geometry::split(&mut cells, self.layout.dimensions);
        let (left, right) = cells.split_at(index);
        let halves = if left.len() >= right.len() {
            [left, right]
        } else {
            [right, left]
        };
        halves.map(|cells| {
            let mut node = Self::new(self.layout, self.size);
            cells.iter().for_each(|&(id, bounds)| node.push(id, bounds));
            node
        })
    }

    fn position(&self, id: i64) -> Result<usize> {
        self.ids
            .iter()
            .position(|&it| it == id)
            .ok_or(Error::Corrupt)
    }

    fn span(&self, index: usize) -> std::ops::Range<usize> {
        index * self.layout.dimensions..(index + 1) * self.layout.dimensions
    }
}
