//! A lazy view of a table b-tree page, which decodes only the requested cells.

use std::sync::Arc;

use super::page::header_offset;
use super::record::varint;
use super::{Payload, TreeKind, page_type, u16_at, u32_at};

/// The type of a page according to its first byte. A page that is not part of a b-tree may look like any of these.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PageKind {
    /// A table leaf page.
    Leaf,
    /// A table interior page.
    Interior,
    /// An index page.
    Index,
    Other,
}

#[derive(Debug, Clone)]
pub(crate) struct TablePage {
    bytes: Arc<[u8]>,
    /// The usable size of the page.
    usable: usize,
    header: usize,
}

impl TablePage {
    pub(crate) fn new(number: u32, bytes: Arc<[u8]>, reserved: usize) -> Self {
        Self {
            usable: bytes.len().saturating_sub(reserved),
            bytes,
            header: header_offset(number),
        }
    }

    /// Returns the whole page.
    pub(crate) fn whole(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the page without its reserved bytes.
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

    /// Returns the number of cells. An interior page has one more child than cells.
    pub(crate) fn len(&self) -> usize {
        u16_at(self.usable(), self.header + 3).map_or(0, usize::from)
    }

    fn cell_at(&self, cell: usize) -> Option<usize> {
        let pointers = self.header + if self.kind() == PageKind::Leaf { 8 } else { 12 };
        u16_at(self.usable(), pointers + 2 * cell).map(usize::from)
    }

    /// Returns the row id and the payload of a cell of a leaf, or `None` if it extends past the page.
    pub(crate) fn row(&self, cell: usize) -> Option<(i64, Payload)> {
        let (total, at) = varint(self.usable(), self.cell_at(cell)?)?;
        let (row_id, begin) = varint(self.usable(), at)?;
        let payload = Payload::at(self.usable(), begin, total, TreeKind::Table)?;
        Some((row_id.cast_signed(), payload))
    }

    /// Returns the part of a payload that is stored in this page.
    pub(crate) fn local(&self, payload: &Payload) -> &[u8] {
        self.bytes.get(payload.local.clone()).unwrap_or_default()
    }

    /// Returns the key of the first cell. A search for this key passes through the page.
    pub(crate) fn first_key(&self) -> Option<i64> {
        match self.kind() {
            PageKind::Leaf if self.len() > 0 => self.row(0).map(|(row_id, _)| row_id),
            PageKind::Interior if self.len() > 0 => self.key(0),
            _ => None,
        }
    }

    /// Returns the key of an interior cell: the upper bound of the row ids under its left child.
    fn key(&self, cell: usize) -> Option<i64> {
        let (key, _) = varint(self.usable(), self.cell_at(cell)? + 4)?;
        Some(key.cast_signed())
    }

    /// Returns a child of an interior page.
    pub(crate) fn child(&self, number: usize) -> Option<u32> {
        if number == self.len() {
            return u32_at(self.usable(), self.header + 8);
        }
        u32_at(self.usable(), self.cell_at(number)?)
    }

    /// Returns the children of an interior page in order.
    pub(crate) fn children(&self) -> impl DoubleEndedIterator<Item = Option<u32>> + '_ {
        (0..=self.len()).map(|number| self.child(number))
    }

    /// Returns the child whose subtree would contain `row_id`.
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
