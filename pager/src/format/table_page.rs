//! One page of a table's tree, looked at without taking it apart.

use std::ops::Range;
use std::sync::Arc;

use super::page::header_offset;
use super::record::varint;
use super::{Payload, TreeKind, page_type, u16_at, u32_at};

/// What a page is, by its first byte. Whatever has another use may look like any of these.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PageKind {
    /// Rows of a table.
    Leaf,
    /// The way to them.
    Interior,
    /// A page of an index.
    Index,
    Other,
}

#[derive(Debug, Clone)]
pub(crate) struct TablePage {
    bytes: Arc<[u8]>,
    /// How many of them are SQLite's.
    usable: usize,
    header: usize,
}

/// A row in a leaf.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cell {
    pub(crate) row_id: i64,
    /// Bytes of the record.
    pub(crate) total: u64,
    /// Those of them that lie in the page.
    pub(crate) local: Range<usize>,
    /// Where the others begin.
    pub(crate) overflow: Option<u32>,
}

impl TablePage {
    pub(crate) fn new(number: u32, bytes: Arc<[u8]>, reserved: usize) -> Self {
        Self {
            usable: bytes.len().saturating_sub(reserved),
            bytes,
            header: header_offset(number),
        }
    }

    /// All of its bytes.
    pub(crate) fn whole(&self) -> &[u8] {
        &self.bytes
    }

    /// Those that are SQLite's.
    pub(crate) fn usable(&self) -> &[u8] {
        self.bytes.get(..self.usable).unwrap_or_default()
    }

    pub(crate) fn kind(&self) -> PageKind {
        match self.bytes.get(self.header).copied() {
            Some(page_type::TABLE_LEAF) => PageKind::Leaf,
            Some(page_type::TABLE_INTERIOR) => PageKind::Interior,
            Some(page_type::INDEX_INTERIOR | page_type::INDEX_LEAF) => PageKind::Index,
            _ => PageKind::Other,
        }
    }

    /// How many cells there are. An interior page has one more child.
    pub(crate) fn len(&self) -> usize {
        u16_at(self.usable(), self.header + 3).map_or(0, usize::from)
    }

    fn cell_at(&self, cell: usize) -> Option<usize> {
        let pointers = self.header + if self.kind() == PageKind::Leaf { 8 } else { 12 };
        u16_at(self.usable(), pointers + 2 * cell).map(usize::from)
    }

    /// A row of a leaf; `None` when it does not lie in the page.
    pub(crate) fn row(&self, cell: usize) -> Option<Cell> {
        let (total, at) = varint(self.usable(), self.cell_at(cell)?)?;
        let (row_id, begin) = varint(self.usable(), at)?;
        let payload = Payload::at(self.usable(), begin, total, TreeKind::Table)?;
        Some(Cell {
            row_id: row_id.cast_signed(),
            total,
            local: payload.local,
            overflow: payload.overflow,
        })
    }

    /// The part of a row that lies in this page.
    pub(crate) fn local(&self, cell: &Cell) -> &[u8] {
        self.bytes.get(cell.local.clone()).unwrap_or_default()
    }

    /// The first row id of a leaf, or the first of an interior page, below which there are rows.
    pub(crate) fn first_key(&self) -> Option<i64> {
        match self.kind() {
            PageKind::Leaf if self.len() > 0 => self.row(0).map(|row| row.row_id),
            PageKind::Interior if self.len() > 0 => self.key(0),
            _ => None,
        }
    }

    /// The greatest row id below the child before a cell.
    fn key(&self, cell: usize) -> Option<i64> {
        let (key, _) = varint(self.usable(), self.cell_at(cell)? + 4)?;
        Some(key.cast_signed())
    }

    /// A child of an interior page.
    pub(crate) fn child(&self, number: usize) -> Option<u32> {
        if number == self.len() {
            return u32_at(self.usable(), self.header + 8);
        }
        u32_at(self.usable(), self.cell_at(number)?)
    }

    /// The children of an interior page.
    pub(crate) fn children(&self) -> impl DoubleEndedIterator<Item = Option<u32>> + '_ {
        (0..=self.len()).map(|number| self.child(number))
    }

    /// The child below which the row with this id is, if there is one.
    pub(crate) fn child_for(&self, row_id: i64) -> Option<u32> {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low.midpoint(high);
            if self.key(middle)? < row_id {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        self.child(low)
    }
}
