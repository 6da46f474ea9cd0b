//! A bulk loader that writes a database file sequentially, one b-tree at a time.
//!
//! Records arrive in key order, so each page is filled before the next begins, and a parent is written after all its
//! children. Page numbers only increase, and nothing is read back. The schema table is written last, although its root
//! is page 1.
//!
//! A full page is not written until another cell is known to follow. This ensures that every page has a cell; SQLite
//! allows only a root to be empty.

use std::io::{Seek, SeekFrom, Write};

use super::reader::Tree;
use super::record::{Value, encode, put_varint};
use crate::bytes::{copy_prefix, put};
use crate::error::Error;
use crate::format::{
    HEADER_BYTES, LOCK_BYTE, MAGIC, MIN_CELL_BYTES, TreeKind, is_page_size, local_bytes, page_type,
};

/// The header fields that cannot be derived from the database's pages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Settings {
    /// The schema cookie, which changes with every schema change.
    pub schema_cookie: u32,
    /// `PRAGMA user_version`.
    pub user_version: u32,
    /// `PRAGMA application_id`.
    pub application_id: u32,
}

/// Builds a database file with UTF-8 strings, schema format 4, no reserved bytes and no free pages.
#[derive(Debug)]
pub struct Builder<W> {
    out: W,
    /// The size of a page without its reserved bytes.
    usable: usize,
    reserved: u8,
    /// The next page number to allocate.
    next: u32,
    /// Number of pages written.
    written: u32,
    image: Vec<u8>,
}

impl<W: Write + Seek> Builder<W> {
    /// Starts a file at the beginning of `out`. Pages are written one at a time, so `out` should be buffered.
    ///
    /// # Errors
    /// Returns [`Error::Refused`] if the page size is invalid, and [`Error::Io`] if writing fails.
    pub fn new(out: W, page_size: u32) -> Result<Self, Error> {
        Self::with_reserved(out, page_size, 0)
    }

    /// Like [`new`](Self::new), for the page layout of a valid header: each page ends with `reserved` unused bytes.
    pub(super) fn with_reserved(out: W, page_size: u32, reserved: u8) -> Result<Self, Error> {
        if !is_page_size(page_size) {
            return Err(Error::refused("invalid page size"));
        }
        let usable = page_size as usize - usize::from(reserved);
        let mut builder = Self {
            out,
            usable,
            reserved,
            next: 2,
            written: 0,
            image: vec![0; usable],
        };
        // A placeholder for page 1, which is written last.
        builder.write(1)?;
        Ok(builder)
    }

    /// Returns the number of pages written so far.
    #[must_use]
    pub fn pages(&self) -> u32 {
        self.written
    }

    /// Starts the next b-tree. It must be [finished](TreeBuilder::finish) before another is started.
    pub fn tree(&mut self, kind: TreeKind) -> TreeBuilder<'_, W> {
        self.tree_with_offset(0, kind)
    }

    /// Starts a b-tree that leaves `header` bytes of every page unused.
    fn tree_with_offset(&mut self, header: usize, kind: TreeKind) -> TreeBuilder<'_, W> {
        TreeBuilder {
            builder: self,
            kind,
            header,
            levels: vec![Level::default()],
            last_row_id: None,
            row_id: None,
            cell: Vec::new(),
            local: 0,
            left: 0,
            overflow: None,
        }
    }

    /// Writes the schema table with these rows and the database header, and returns the writer.
    ///
    /// # Errors
    /// Returns [`Error::Io`] if writing fails.
    pub fn finish<'v>(
        mut self,
        schema: impl IntoIterator<Item = [Value<'v>; 5]>,
        settings: &Settings,
    ) -> Result<W, Error> {
        // Every schema page leaves space for the database header, so that the root fits into page 1.
        let mut tree = self.tree_with_offset(HEADER_BYTES, TreeKind::Table);
        let mut record = Vec::new();
        for (row_id, row) in (1..).zip(schema) {
            record.clear();
            encode(&row, &mut record);
            tree.push(Some(row_id), &record)?;
        }
        let (mut root, mut last_child) = tree.close()?;
        if root.bytes_with(None, last_child.is_none()) > self.usable - HEADER_BYTES {
            last_child = Some(self.write_node(&root, TreeKind::Table, last_child)?);
            root = Node::default();
        }
        root.image(TreeKind::Table, last_child, HEADER_BYTES, &mut self.image);
        let header = header(self.page_size(), self.reserved, self.written, settings);
        put(&mut self.image, 0, &header);
        let written = self.out.seek(SeekFrom::Start(0));
        let written = written.and_then(|_| self.write_image());
        written.and_then(|()| self.out.flush()).map_err(failed)?;
        Ok(self.out)
    }

    fn page_size(&self) -> usize {
        self.usable + usize::from(self.reserved)
    }

    fn write_image(&mut self) -> std::io::Result<()> {
        self.out.write_all(&self.image)?;
        self.out.write_all(&vec![0; self.reserved.into()])
    }

    /// Allocates a page number. Pages must be written in allocation order.
    fn page(&mut self) -> Result<u32, Error> {
        if u64::from(self.next - 1) * self.page_size() as u64 == LOCK_BYTE {
            self.next += 1;
        }
        let page = self.next;
        self.next = page.checked_add(1).ok_or(Error::refused(
            "a database cannot have more than 4294967294 pages",
        ))?;
        Ok(page)
    }

    /// Writes `image` as this page.
    fn write(&mut self, page: u32) -> Result<(), Error> {
        if self.written + 1 < page {
            // The lock-byte page is never used.
            let skipped = vec![0; self.page_size()];
            self.out.write_all(&skipped).map_err(failed)?;
        }
        self.write_image().map_err(failed)?;
        self.written = page;
        Ok(())
    }

    fn write_node(
        &mut self,
        node: &Node,
        kind: TreeKind,
        last_child: Option<u32>,
    ) -> Result<u32, Error> {
        let page = self.page()?;
        node.image(kind, last_child, 0, &mut self.image);
        self.write(page)?;
        Ok(page)
    }
}

/// Encodes the database header (section 1.3).
fn header(page_size: usize, reserved: u8, pages: u32, settings: &Settings) -> Vec<u8> {
    // 65536 does not fit into two bytes.
    let page_size = u16::try_from(page_size).unwrap_or(1);
    let mut header = MAGIC.to_vec();
    header.extend_from_slice(&page_size.to_be_bytes());
    header.extend_from_slice(&[2, 2, reserved, 64, 32, 32]);
    let fields = [
        CHANGE_COUNTER,
        pages,
        0,
        0,
        settings.schema_cookie,
        SCHEMA_FORMAT,
        0,
        0,
        UTF_8,
        settings.user_version,
        0,
        settings.application_id,
    ];
    header.extend(fields.into_iter().flat_map(u32::to_be_bytes));
    header.resize(HEADER_BYTES - 8, 0);
    header.extend_from_slice(&CHANGE_COUNTER.to_be_bytes());
    header.extend_from_slice(&SQLITE_VERSION.to_be_bytes());
    header
}

const CHANGE_COUNTER: u32 = 1;
const SCHEMA_FORMAT: u32 = 4;
const UTF_8: u32 = 1;
/// The SQLite version number that is recorded in the header.
const SQLITE_VERSION: u32 = 3_040_000;

pub(super) fn failed(error: std::io::Error) -> Error {
    Error::io("write", "a new database".as_ref(), error)
}

/// The cells of one page, stored contiguously.
#[derive(Debug, Default)]
struct Node {
    bytes: Vec<u8>,
    /// The offset and length of each cell.
    cells: Vec<(usize, usize)>,
}

impl Node {
    /// Appends a cell, preceded by its left child on an interior page.
    fn push(&mut self, child: Option<u32>, cell: &[u8]) {
        let begin = self.bytes.len();
        if let Some(child) = child {
            self.bytes.extend_from_slice(&child.to_be_bytes());
        }
        self.bytes.extend_from_slice(cell);
        let len = self.bytes.len() - begin;
        self.cells.push((begin, len));
        if len < MIN_CELL_BYTES {
            self.bytes.resize(begin + MIN_CELL_BYTES, 0);
        }
    }

    /// Removes the last cell and returns it with its left child.
    fn pop(&mut self, is_leaf: bool) -> Option<(Option<u32>, Vec<u8>)> {
        let (begin, len) = self.cells.pop()?;
        let mut cell = self.bytes.split_off(begin);
        cell.truncate(len);
        if is_leaf {
            return Some((None, cell));
        }
        let rest = cell.split_off(4);
        let child = cell.first_chunk().map(|bytes| u32::from_be_bytes(*bytes));
        Some((child, rest))
    }

    /// Returns the page space that the cells need, plus an optional further cell of the given length.
    fn bytes_with(&self, cell: Option<usize>, is_leaf: bool) -> usize {
        let (header, child) = if is_leaf { (8, 0) } else { (12, 4) };
        let further = cell.map_or(0, |cell| 2 + (cell + child).max(MIN_CELL_BYTES));
        header + 2 * self.cells.len() + self.bytes.len() + further
    }

    /// Encodes the cells as a b-tree page (section 1.6) whose page header is at offset `header`.
    fn image(&self, kind: TreeKind, last_child: Option<u32>, header: usize, image: &mut [u8]) {
        image.fill(0);
        let content = image.len().saturating_sub(self.bytes.len());
        let page_type = match (kind, last_child) {
            (TreeKind::Index, Some(_)) => page_type::INDEX_INTERIOR,
            (TreeKind::Table, Some(_)) => page_type::TABLE_INTERIOR,
            (TreeKind::Index, None) => page_type::INDEX_LEAF,
            (TreeKind::Table, None) => page_type::TABLE_LEAF,
        };
        let mut at = put(image, header, &[page_type, 0, 0]);
        at = put(image, at, &u16_of(self.cells.len()));
        at = put(image, at, &u16_of(content));
        at = put(image, at, &[0]);
        if let Some(child) = last_child {
            at = put(image, at, &child.to_be_bytes());
        }
        for (begin, _) in &self.cells {
            at = put(image, at, &u16_of(content + begin));
        }
        put(image, content, &self.bytes);
    }
}

/// Encodes a big-endian `u16`. 65536 becomes 0.
fn u16_of(number: usize) -> [u8; 2] {
    let [.., high, low] = (number as u64).to_be_bytes();
    [high, low]
}

/// The page that is being filled at one level of the tree.
#[derive(Debug, Default)]
struct Level {
    node: Node,
    /// A cell that did not fit into the page, with its left child.
    held_back: Option<(Option<u32>, Vec<u8>)>,
}

/// Builds one b-tree. See [`Builder::tree`].
#[derive(Debug)]
pub struct TreeBuilder<'b, W> {
    builder: &'b mut Builder<W>,
    kind: TreeKind,
    /// Number of bytes left unused in every page.
    header: usize,
    /// The levels, starting with the leaves.
    levels: Vec<Level>,
    /// The row id of the last row in the current leaf.
    last_row_id: Option<i64>,
    row_id: Option<i64>,
    /// The cell of the current record.
    cell: Vec<u8>,
    /// Remaining bytes of the current record that belong in the cell.
    local: usize,
    /// Remaining bytes of the current record.
    left: u64,
    /// The number and content of the overflow page that is being filled.
    overflow: Option<(u32, Vec<u8>)>,
}

impl<W: Write + Seek> TreeBuilder<'_, W> {
    /// Appends a record, with its row id if the tree is a table. Records must arrive in key order.
    ///
    /// # Errors
    /// Returns [`Error::Refused`] if a table's row id is missing or not greater than the previous one, or if an index
    /// record has a row id. Returns [`Error::Io`] if writing fails.
    pub fn push(&mut self, row_id: Option<i64>, record: &[u8]) -> Result<(), Error> {
        self.begin(row_id, record.len() as u64)?;
        self.part(record)?;
        self.end()
    }

    /// Appends the current record of `from`, without holding all of it in memory.
    ///
    /// # Errors
    /// See [`push`](Self::push) and [`Tree::read_record`].
    pub fn copy_record(&mut self, from: &mut Tree<'_>) -> Result<(), Error> {
        self.begin(from.row_id(), from.record_bytes())?;
        from.read_record(|part| self.part(part))?;
        self.end()
    }

    /// Starts a record of `bytes` bytes. Supply them with [`part`](Self::part), then call [`end`](Self::end).
    ///
    /// # Errors
    /// See [`push`](Self::push).
    pub fn begin(&mut self, row_id: Option<i64>, bytes: u64) -> Result<(), Error> {
        self.cell.clear();
        put_varint(bytes, &mut self.cell);
        match (self.kind, row_id) {
            (TreeKind::Index, None) => {}
            (TreeKind::Table, Some(id)) if self.last_row_id.is_none_or(|last| last < id) => {
                put_varint(id.cast_unsigned(), &mut self.cell);
            }
            _ => {
                return Err(Error::refused(
                    "a table has row ids that grow, and an index none",
                ));
            }
        }
        self.row_id = row_id;
        self.left = bytes;
        self.local = local_bytes(bytes, self.builder.usable, self.kind).unwrap_or_default();
        Ok(())
    }

    /// Appends bytes to the current record.
    ///
    /// # Errors
    /// Returns [`Error::Refused`] if they exceed the declared length, and [`Error::Io`] if writing fails.
    pub fn part(&mut self, bytes: &[u8]) -> Result<(), Error> {
        let left = self.left.checked_sub(bytes.len() as u64);
        self.left = left.ok_or_else(wrong_length)?;
        let (local, mut rest) = bytes.split_at(self.local.min(bytes.len()));
        self.cell.extend_from_slice(local);
        self.local -= local.len();
        while !rest.is_empty() {
            // An overflow page starts with the number of the next one.
            let (number, mut page) = match self.overflow.take() {
                Some((number, mut page)) if page.len() == self.builder.usable => {
                    let next = self.builder.page()?;
                    self.write_overflow(number, &page, next)?;
                    page.truncate(4);
                    (next, page)
                }
                Some(begun) => begun,
                None => {
                    let first = self.builder.page()?;
                    self.cell.extend_from_slice(&first.to_be_bytes());
                    (first, vec![0; 4])
                }
            };
            let capacity = self.builder.usable - page.len();
            let (now, later) = rest.split_at(capacity.min(rest.len()));
            page.extend_from_slice(now);
            self.overflow = Some((number, page));
            rest = later;
        }
        Ok(())
    }

    fn write_overflow(&mut self, number: u32, content: &[u8], next: u32) -> Result<(), Error> {
        let image = &mut self.builder.image;
        image.fill(0);
        copy_prefix(content, image);
        put(image, 0, &next.to_be_bytes());
        self.builder.write(number)
    }

    /// Ends the current record.
    ///
    /// # Errors
    /// Returns [`Error::Refused`] if the record is shorter than declared, and [`Error::Io`] if writing fails.
    pub fn end(&mut self) -> Result<(), Error> {
        if self.left > 0 {
            return Err(wrong_length());
        }
        if let Some((number, page)) = self.overflow.take() {
            self.write_overflow(number, &page, 0)?;
        }
        let cell = std::mem::take(&mut self.cell);
        match self.kind {
            TreeKind::Table => self.add_row(&cell)?,
            TreeKind::Index => self.add(0, None, &cell)?,
        }
        self.cell = cell;
        self.last_row_id = self.row_id;
        Ok(())
    }

    /// Adds a row. The last row id of each full leaf becomes a key in the parent level.
    fn add_row(&mut self, cell: &[u8]) -> Result<(), Error> {
        if !self.fits(0, cell.len()) {
            let page = self.write_level(0, None)?;
            let mut key = Vec::new();
            put_varint(
                self.last_row_id.unwrap_or_default().cast_unsigned(),
                &mut key,
            );
            self.add(1, Some(page), &key)?;
        }
        if let Some(leaf) = self.levels.first_mut() {
            leaf.node.push(None, cell);
        }
        Ok(())
    }

    /// Adds a cell and its left child to a level. The cell that follows a full page becomes the separator in the parent
    /// level.
    fn add(&mut self, level: usize, child: Option<u32>, cell: &[u8]) -> Result<(), Error> {
        if level == self.levels.len() {
            self.levels.push(Level::default());
        }
        let fits = self.fits(level, cell.len());
        let held_back = self.take_held_back(level);
        let hold_back = held_back.is_none() && !fits;
        if let Some((last_child, between)) = held_back {
            let page = self.write_level(level, last_child)?;
            self.add(level + 1, Some(page), &between)?;
        }
        if let Some(level) = self.levels.get_mut(level) {
            if hold_back {
                level.held_back = Some((child, cell.to_vec()));
            } else {
                level.node.push(child, cell);
            }
        }
        Ok(())
    }

    fn take_held_back(&mut self, level: usize) -> Option<(Option<u32>, Vec<u8>)> {
        self.levels.get_mut(level)?.held_back.take()
    }

    fn fits(&self, level: usize, cell: usize) -> bool {
        let capacity = self.builder.usable - self.header;
        // A single cell fits into every page except possibly page 1.
        self.levels.get(level).is_none_or(|it| {
            it.node.cells.is_empty() || it.node.bytes_with(Some(cell), level == 0) <= capacity
        })
    }

    /// Writes the current page of a level and starts a new one.
    fn write_level(&mut self, level: usize, last_child: Option<u32>) -> Result<u32, Error> {
        let node = self.levels.get_mut(level).map(|it| &mut it.node);
        let mut empty = Node::default();
        let node = node.unwrap_or(&mut empty);
        let page = self.builder.write_node(node, self.kind, last_child)?;
        // The next page reuses the buffers.
        node.bytes.clear();
        node.cells.clear();
        Ok(page)
    }

    /// Writes all pages except the root, and returns the root with its rightmost child.
    fn close(&mut self) -> Result<(Node, Option<u32>), Error> {
        let mut child = None;
        let mut level = 0;
        loop {
            if let Some((before, cell)) = self.take_held_back(level) {
                // Split into two non-empty pages. The last cell of the full page becomes the separator.
                let full = self.levels.get_mut(level);
                if let Some((last_child, between)) = full.and_then(|it| it.node.pop(level == 0)) {
                    let page = self.write_level(level, last_child)?;
                    self.add(level + 1, Some(page), &between)?;
                }
                if let Some(level) = self.levels.get_mut(level) {
                    level.node.push(before, &cell);
                }
            }
            if level + 1 >= self.levels.len() {
                let root = self.levels.pop().unwrap_or_default();
                return Ok((root.node, child));
            }
            child = Some(self.write_level(level, child)?);
            level += 1;
        }
    }

    /// Writes the remaining pages and returns the root page number.
    ///
    /// # Errors
    /// Returns [`Error::Io`] if writing fails.
    pub fn finish(mut self) -> Result<u32, Error> {
        let (root, last_child) = self.close()?;
        self.builder.write_node(&root, self.kind, last_child)
    }
}

fn wrong_length() -> Error {
    Error::refused("a record's length differs from its declared length")
}
