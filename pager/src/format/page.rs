//! B-tree pages (section 1.6): parses the page header and cells, and checks that the cells are in bounds and do not
//! overlap.

use std::ops::Range;

use super::record::varint;
use super::{HEADER_BYTES, ParseError, u16_at, u32_at};

/// Maximum payload size. This is SQLite's limit for a row.
const MAX_PAYLOAD_BYTES: u64 = 0x7fff_ffff;
/// Minimum size of a cell, so that a freed cell can become a freeblock.
pub(crate) const MIN_CELL_BYTES: usize = 4;

/// The kind of a b-tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TreeKind {
    /// A table b-tree, keyed by row id.
    Table,
    /// An index b-tree, keyed by its records: an index or a WITHOUT ROWID table.
    Index,
}

/// Values of the first byte of a b-tree page header.
pub(crate) mod page_type {
    pub(crate) const INDEX_INTERIOR: u8 = 2;
    pub(crate) const TABLE_INTERIOR: u8 = 5;
    pub(crate) const INDEX_LEAF: u8 = 10;
    pub(crate) const TABLE_LEAF: u8 = 13;
}

/// A parsed b-tree page.
#[derive(Debug)]
#[non_exhaustive]
pub struct TreePage {
    /// The kind of b-tree to which the page belongs.
    pub kind: TreeKind,
    /// Whether this is a leaf page rather than an interior page.
    pub is_leaf: bool,
    /// The cells in key order.
    pub cells: Vec<Cell>,
    /// The rightmost child of an interior page.
    pub last_child: Option<u32>,
}

/// A cell of a b-tree page.
#[derive(Debug)]
pub struct Cell {
    /// The left child, on an interior page.
    pub child: Option<u32>,
    /// The row id, in a table b-tree.
    pub key: Option<i64>,
    /// The record. Interior cells of a table b-tree have none.
    pub payload: Option<Payload>,
    /// The cell's byte range in the page.
    range: Range<usize>,
}

/// The location of a cell's payload.
#[derive(Debug)]
#[non_exhaustive]
pub struct Payload {
    /// The total size in bytes.
    pub total: u64,
    /// The byte range of the part that is stored in the page.
    pub local: Range<usize>,
    /// The first overflow page, if any.
    pub overflow: Option<u32>,
}

impl Payload {
    /// Locates a payload of `total` bytes that starts at offset `begin` of the usable `bytes` of a page. Returns `None`
    /// if it extends past the page.
    #[inline]
    pub(super) fn at(bytes: &[u8], begin: usize, total: u64, kind: TreeKind) -> Option<Self> {
        let local = begin..begin + local_bytes(total, bytes.len(), kind)?;
        let overflow = if local.len() as u64 == total {
            None
        } else {
            Some(u32_at(bytes, local.end)?)
        };
        (local.end <= bytes.len()).then_some(Self {
            total,
            local,
            overflow,
        })
    }
}

impl TreePage {
    /// Parses the page with the 1-based number `page_no`. `bytes` must exclude the reserved bytes.
    ///
    /// # Errors
    /// Returns the reason if this is not a b-tree page, or if its cells and freeblocks overlap, extend past the page or
    /// leave bytes unaccounted for.
    pub fn parse(bytes: &[u8], page_no: u32) -> Result<Self, ParseError> {
        parse(bytes, header_offset(page_no)).map_err(ParseError)
    }

    /// Returns the size of the headers, the cell pointers and the cells of the page with this number.
    #[must_use]
    pub fn used_bytes(&self, page_no: u32) -> usize {
        let cells: usize = self.cells.iter().map(|cell| 2 + cell.range.len()).sum();
        header_offset(page_no) + if self.is_leaf { 8 } else { 12 } + cells
    }

    /// Overwrites the gap before the cells, the content of freeblocks and the fragments with zeros, if this is a b-tree page.
    pub(crate) fn erase_unused(bytes: &mut [u8], page_no: u32) {
        let Ok(page) = Self::parse(bytes, page_no) else {
            return;
        };
        let header = header_offset(page_no);
        let mut end = header + if page.is_leaf { 8 } else { 12 } + 2 * page.cells.len();
        let mut used: Vec<_> = page.cells.into_iter().map(|cell| cell.range).collect();
        let mut link = header + 1;
        while let Some(block @ 1..) = u16_at(bytes, link).map(usize::from) {
            used.push(block..block + MIN_CELL_BYTES);
            link = block;
        }
        used.sort_unstable_by_key(|range| range.start);
        for range in used {
            bytes.get_mut(end..range.start).unwrap_or_default().fill(0);
            end = range.end;
        }
        bytes.get_mut(end..).unwrap_or_default().fill(0);
    }
}

/// Returns the offset of the b-tree page header. On page 1 it follows the database header.
pub(super) fn header_offset(page_no: u32) -> usize {
    if page_no == 1 { HEADER_BYTES } else { 0 }
}

fn parse(bytes: &[u8], header: usize) -> Result<TreePage, String> {
    let truncated = || "the page is too short".to_owned();
    let (kind, is_leaf) = match bytes.get(header).copied() {
        Some(page_type::INDEX_INTERIOR) => (TreeKind::Index, false),
        Some(page_type::TABLE_INTERIOR) => (TreeKind::Table, false),
        Some(page_type::INDEX_LEAF) => (TreeKind::Index, true),
        Some(page_type::TABLE_LEAF) => (TreeKind::Table, true),
        Some(other) => return Err(format!("invalid b-tree page type {other}")),
        None => return Err(truncated()),
    };
    let field = |at: usize| {
        u16_at(bytes, header + at)
            .map(usize::from)
            .ok_or_else(truncated)
    };
    let first_free_block = field(1)?;
    let count = field(3)?;
    let content = match field(5)? {
        0 => 65536,
        content => content,
    };
    let last_child = if is_leaf {
        None
    } else {
        Some(u32_at(bytes, header + 8).ok_or_else(truncated)?)
    };
    let pointers = header + if is_leaf { 8 } else { 12 };
    if content < pointers + 2 * count || content > bytes.len() {
        return Err(format!(
            "{count} cells do not fit a content area that starts at byte {content}"
        ));
    }
    let mut cells = Vec::with_capacity(count);
    for number in 0..count {
        let at = usize::from(u16_at(bytes, pointers + 2 * number).ok_or_else(truncated)?);
        if at < content {
            return Err(format!("cell {number} begins before the page's content"));
        }
        let cell = parse_cell(bytes, at, kind, is_leaf)
            .ok_or_else(|| format!("cell {number} extends past the end of the page"))?;
        if cell
            .payload
            .as_ref()
            .is_some_and(|payload| payload.total > MAX_PAYLOAD_BYTES)
        {
            return Err(format!("cell {number} exceeds the maximum row size"));
        }
        cells.push(cell);
    }
    let mut ranges: Vec<_> = cells.iter().map(|cell| cell.range.clone()).collect();
    free_blocks(bytes, first_free_block, content, &mut ranges)?;
    let fragments = bytes.get(header + 7).copied().ok_or_else(truncated)?;
    check_ranges(ranges, content, bytes.len(), fragments)?;
    Ok(TreePage {
        kind,
        is_leaf,
        cells,
        last_child,
    })
}

/// Parses the cell at offset `at`. Returns `None` if it extends past the page.
fn parse_cell(bytes: &[u8], at: usize, kind: TreeKind, is_leaf: bool) -> Option<Cell> {
    let mut end = at;
    let mut child = None;
    if !is_leaf {
        child = Some(u32_at(bytes, at)?);
        end += 4;
    }
    let mut total = None;
    if is_leaf || kind == TreeKind::Index {
        let (len, after) = varint(bytes, end)?;
        (total, end) = (Some(len), after);
    }
    let mut key = None;
    if kind == TreeKind::Table {
        let (row_id, after) = varint(bytes, end)?;
        (key, end) = (Some(row_id.cast_signed()), after);
    }
    let mut payload = None;
    if let Some(total) = total {
        let found = Payload::at(bytes, end, total, kind)?;
        end = found.local.end + if found.overflow.is_some() { 4 } else { 0 };
        payload = Some(found);
    }
    let end = end.max(at + MIN_CELL_BYTES);
    (end <= bytes.len()).then_some(Cell {
        child,
        key,
        payload,
        range: at..end,
    })
}

/// Returns how many of a payload's `total` bytes are stored in a page with `usable` bytes. The formula and its variable
/// names are from section 1.6.
pub(crate) fn local_bytes(total: u64, usable: usize, kind: TreeKind) -> Option<usize> {
    let u = usable as u64;
    let x = match kind {
        TreeKind::Table => u.checked_sub(35)?,
        TreeKind::Index => ((u.checked_sub(12)?) * 64 / 255).checked_sub(23)?,
    };
    if total <= x {
        return usize::try_from(total).ok();
    }
    let m = ((u.checked_sub(12)?) * 32 / 255).checked_sub(23)?;
    let k = m + total.checked_sub(m)? % u.checked_sub(4)?;
    usize::try_from(if k <= x { k } else { m }).ok()
}

/// Appends the ranges of the freeblocks, which form a chain in ascending order.
fn free_blocks(
    bytes: &[u8],
    first: usize,
    content: usize,
    ranges: &mut Vec<Range<usize>>,
) -> Result<(), String> {
    let mut at = first;
    let mut least = content;
    while at != 0 {
        let wrong = || format!("the free block at byte {at} is not in order");
        if at < least {
            return Err(wrong());
        }
        let next = u16_at(bytes, at).map(usize::from).ok_or_else(wrong)?;
        let len = u16_at(bytes, at + 2).map(usize::from).ok_or_else(wrong)?;
        let end = at + len;
        if len < MIN_CELL_BYTES || end > bytes.len() {
            return Err(wrong());
        }
        ranges.push(at..end);
        // Adjacent freeblocks would have been merged, and a smaller gap cannot hold a cell.
        least = end + MIN_CELL_BYTES;
        at = next;
    }
    Ok(())
}

/// Checks that cells and freeblocks do not overlap, and that the gaps add up to the header's count of fragmented bytes.
fn check_ranges(
    mut ranges: Vec<Range<usize>>,
    content: usize,
    usable: usize,
    fragments: u8,
) -> Result<(), String> {
    ranges.sort_unstable_by_key(|range| range.start);
    let mut end = content;
    let mut between = 0;
    for range in ranges {
        if range.start < end {
            return Err(format!("byte {} is used twice", range.start));
        }
        between += range.start - end;
        end = range.end;
    }
    between += usable - end;
    if between != usize::from(fragments) {
        return Err(format!(
            "{between} bytes between cells are unused, but the header declares {fragments}"
        ));
    }
    Ok(())
}
