//! A b-tree cursor that reads records in key order.

use std::sync::atomic::{AtomicU64, Ordering};

use super::encoding::Encoding;
use crate::error::{Error, check_limit};
use crate::format::{Cell, Header, MAX_DEPTH, Payload, TreeKind, TreePage, u32_at};
use crate::validate::{Opened, Source, header};

/// An SQLite database of any layout, open for reading.
///
/// The database must not change while it is open. Corruption is reported when the reader reaches it; use
/// [`validate`](crate::validate) to find it in advance.
#[derive(Debug)]
pub struct Content<'s> {
    source: Opened<'s>,
    header: Header,
    pages: u32,
    read: AtomicU64,
}

impl<'s> Content<'s> {
    /// Opens a database for reading.
    ///
    /// # Errors
    /// Returns [`Error::NotADatabase`] if the header or file length is invalid, and [`Error::Io`] if reading fails.
    pub fn open<S: Source + ?Sized>(source: &'s S) -> Result<Self, Error> {
        let source = source.open()?;
        let (header, pages) = header::read_any(&source)?;
        Ok(Self {
            source,
            header,
            pages,
            read: AtomicU64::new(0),
        })
    }

    /// Returns the number of pages read by all cursors.
    #[must_use]
    pub fn pages_read(&self) -> u64 {
        self.read.load(Ordering::Relaxed)
    }

    /// Returns the database header.
    #[must_use]
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Returns the text encoding.
    #[must_use]
    pub fn encoding(&self) -> Encoding {
        Encoding::of(&self.header)
    }

    /// Returns the number of pages in the database.
    #[must_use]
    pub fn pages(&self) -> u32 {
        self.pages
    }

    /// Returns a cursor over the b-tree with this root. The schema table's root is page 1.
    #[must_use]
    pub fn tree(&self, root: u32) -> Tree<'_> {
        Tree {
            content: self,
            path: Vec::new(),
            spare: Vec::new(),
            next_child: Some(root),
            kind: None,
            read: 0,
            at: None,
        }
    }

    /// Reads the first bytes of page 1.
    pub(super) fn read_start(&self, bytes: &mut [u8]) -> Result<(), Error> {
        self.source.read_at(0, bytes).map(drop)
    }

    pub(super) fn unsound(&self, page: u32, description: impl Into<String>) -> Error {
        Error::unsound(self.source.path(), page, description)
    }
}

/// A cursor over a b-tree. It starts before the first record.
#[derive(Debug)]
pub struct Tree<'c> {
    content: &'c Content<'c>,
    /// The pages from the root to the current position.
    path: Vec<Visit>,
    /// A reusable page buffer.
    spare: Vec<u8>,
    /// The page to descend to next.
    next_child: Option<u32>,
    kind: Option<TreeKind>,
    /// Number of pages read. In a valid database, no page is used twice, so this cannot exceed the page count.
    read: u32,
    at: Option<usize>,
}

#[derive(Debug)]
struct Visit {
    page: u32,
    bytes: Vec<u8>,
    parsed: TreePage,
    /// Number of children and cells that were visited.
    done: usize,
}

impl Tree<'_> {
    /// Moves to the next record. Returns `false` at the end.
    ///
    /// # Errors
    /// Returns [`Error::Unsound`] if the tree is corrupt, and [`Error::Io`] if reading fails.
    pub fn advance(&mut self) -> Result<bool, Error> {
        self.at = None;
        loop {
            if let Some(child) = self.next_child.take() {
                self.descend(child)?;
            }
            let Some(visit) = self.path.last_mut() else {
                return Ok(false);
            };
            let step = visit.done;
            visit.done += 1;
            let cells = visit.parsed.cells.len();
            // Interior pages of a table have only children. Interior pages of an index also have a record between every
            // two children.
            let (child, cell) = match (visit.parsed.is_leaf, visit.parsed.kind) {
                (true, _) => (None, Some(step)),
                (false, TreeKind::Table) => (Some(step), None),
                (false, TreeKind::Index) if step % 2 == 0 => (Some(step / 2), None),
                (false, TreeKind::Index) => (None, Some(step / 2)),
            };
            match (child, cell) {
                (Some(child), _) if child <= cells => {
                    let cell = visit.parsed.cells.get(child);
                    self.next_child = cell.map_or(visit.parsed.last_child, |cell| cell.child);
                }
                (_, Some(cell)) if cell < cells => {
                    self.at = Some(cell);
                    return Ok(true);
                }
                _ => {
                    if let Some(visit) = self.path.pop() {
                        self.spare = visit.bytes;
                    }
                }
            }
        }
    }

    fn descend(&mut self, page: u32) -> Result<(), Error> {
        let content = self.content;
        let mut bytes = std::mem::take(&mut self.spare);
        self.read(page, &mut bytes)?;
        let parsed = TreePage::parse(&bytes, page).map_err(|why| content.unsound(page, why))?;
        if *self.kind.get_or_insert(parsed.kind) != parsed.kind {
            return Err(content.unsound(page, "it belongs to another kind of tree"));
        }
        if self.path.len() >= MAX_DEPTH as usize {
            return Err(content.unsound(page, "the b-tree is too deep"));
        }
        self.path.push(Visit {
            page,
            bytes,
            parsed,
            done: 0,
        });
        Ok(())
    }

    /// Reads the usable bytes of a page.
    fn read(&mut self, page: u32, bytes: &mut Vec<u8>) -> Result<(), Error> {
        let content = self.content;
        if page == 0 || page > content.pages {
            return Err(content.unsound(page, "it is referenced but lies outside the database"));
        }
        self.read += 1;
        content.read.fetch_add(1, Ordering::Relaxed);
        if self.read > content.pages {
            return Err(content.unsound(page, "it is used twice"));
        }
        bytes.clear();
        bytes.resize(content.header.usable_bytes() as usize, 0);
        let at = u64::from(page - 1) * u64::from(content.header.page_size);
        content.source.read_at(at, bytes).map(drop)
    }

    /// Returns the kind of the b-tree, which is known after the first call of [`advance`](Self::advance).
    #[must_use]
    pub fn kind(&self) -> Option<TreeKind> {
        self.kind
    }

    fn cell(&self) -> Option<(&Visit, &Cell)> {
        let visit = self.path.last()?;
        Some((visit, visit.parsed.cells.get(self.at?)?))
    }

    fn payload(&self) -> Option<(u32, &[u8], &Payload)> {
        let (visit, cell) = self.cell()?;
        let payload = cell.payload.as_ref()?;
        Some((visit.page, visit.bytes.get(payload.local.clone())?, payload))
    }

    /// Returns the row id of the current record, in a rowid table.
    #[must_use]
    pub fn row_id(&self) -> Option<i64> {
        self.cell()?.1.key
    }

    /// Returns the size of the current record in bytes.
    #[must_use]
    pub fn record_bytes(&self) -> u64 {
        self.payload().map_or(0, |(_, _, payload)| payload.total)
    }

    /// Passes the current record to `part` in chunks.
    ///
    /// # Errors
    /// Returns the errors of `part`, [`Error::Unsound`] if the record is shorter than its declared length, and
    /// [`Error::Io`] if reading fails.
    pub fn read_record(
        &mut self,
        mut part: impl FnMut(&[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let Some((page, local, payload)) = self.payload() else {
            return Ok(());
        };
        part(local)?;
        let mut left = payload.total.saturating_sub(local.len() as u64);
        let (mut from, mut next) = (page, payload.overflow.unwrap_or_default());
        if left == 0 {
            return Ok(());
        }
        let mut bytes = std::mem::take(&mut self.spare);
        while left > 0 {
            if next == 0 {
                return Err(self.content.unsound(from, "an overflow chain ends early"));
            }
            self.read(next, &mut bytes)?;
            from = next;
            next = u32_at(&bytes, 0).unwrap_or_default();
            let content = bytes.get(4..).unwrap_or_default();
            let wanted = usize::try_from(left).unwrap_or(usize::MAX);
            let content = content.get(..wanted).unwrap_or(content);
            part(content)?;
            left -= content.len() as u64;
        }
        self.spare = bytes;
        Ok(())
    }

    /// Returns the current record.
    ///
    /// # Errors
    /// Returns [`Error::TooLarge`] if the record exceeds `max` bytes. See also [`read_record`](Self::read_record).
    pub fn gather(&mut self, max: u64) -> Result<Vec<u8>, Error> {
        let mut record = Vec::new();
        self.gather_into(max, &mut record)?;
        Ok(record)
    }

    /// Like [`gather`](Self::gather), but replaces the contents of `record`.
    ///
    /// # Errors
    /// See [`gather`](Self::gather).
    pub fn gather_into(&mut self, max: u64, record: &mut Vec<u8>) -> Result<(), Error> {
        check_limit("a row in bytes", self.record_bytes(), max)?;
        record.clear();
        // Do not reserve the declared length, so that memory use follows the bytes actually present.
        self.read_record(|part| {
            record.extend_from_slice(part);
            Ok(())
        })
    }
}
