//! Reads the trees of a database, record by record and in their order.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

use super::encoding::Encoding;
use crate::error::Error;
use crate::format::{Cell, Header, MAX_DEPTH, Payload, TreeKind, TreePage, u32_at};
use crate::validate::{Opened, Problem, Source, header};

/// A database of any kind that SQLite writes, to be read.
///
/// It must not change meanwhile. What is damaged is an error when it is come to; [`validate`](crate::validate) finds it before.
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
    /// [`Error::NotADatabase`] with the reason, or [`Error::Io`].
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

    /// How many pages were read, of all trees together.
    #[must_use]
    pub fn pages_read(&self) -> u64 {
        self.read.load(Ordering::Relaxed)
    }

    /// What the first page says.
    #[must_use]
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// How texts are kept.
    #[must_use]
    pub fn encoding(&self) -> Encoding {
        Encoding::of(&self.header)
    }

    /// Pages of the database.
    #[must_use]
    pub fn pages(&self) -> u32 {
        self.pages
    }

    /// The tree with this root; that of the schema is page 1.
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

    fn unsound(&self, page: u32, description: impl Into<String>) -> Error {
        Error::Unsound {
            path: self.source.path().display().to_string(),
            problem: Box::new(Problem {
                page,
                description: description.into(),
            }),
            problems: 1,
        }
    }
}

/// A tree of a database, at one of its records or before the first.
#[derive(Debug)]
pub struct Tree<'c> {
    content: &'c Content<'c>,
    /// The pages from the root to where the tree is being read.
    path: Vec<Visit>,
    /// The bytes of a page that was read, for the next one.
    spare: Vec<u8>,
    /// The page to go down to next.
    next_child: Option<u32>,
    kind: Option<TreeKind>,
    /// Pages read so far. In a sound database no page has two uses, so there are no more than the database has.
    read: u32,
    at: Option<usize>,
}

#[derive(Debug)]
struct Visit {
    page: u32,
    bytes: Vec<u8>,
    parsed: TreePage,
    /// How many children and cells of it are done.
    done: usize,
}

impl Tree<'_> {
    /// Goes to the next record. False when there is none.
    ///
    /// # Errors
    /// [`Error::Unsound`] when the tree is damaged, and [`Error::Io`].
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
            // A table's interior pages only lead to others. Those of an index have a record between two children.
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
            return Err(content.unsound(page, "the tree is deeper than any"));
        }
        self.path.push(Visit {
            page,
            bytes,
            parsed,
            done: 0,
        });
        Ok(())
    }

    /// Reads the bytes of a page that are SQLite's.
    fn read(&mut self, page: u32, bytes: &mut Vec<u8>) -> Result<(), Error> {
        let content = self.content;
        if page == 0 || page > content.pages {
            return Err(content.unsound(page, "it is used, and not in the database"));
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

    /// Whether the tree is a table's by row id or made of records in their own order. Known once the tree was [advanced](Self::advance).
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
        let local: Range<usize> = payload.local.clone();
        Some((visit.page, visit.bytes.get(local)?, payload))
    }

    /// The record's row id, in a table that has them.
    #[must_use]
    pub fn row_id(&self) -> Option<i64> {
        self.cell()?.1.key
    }

    /// Bytes of the record.
    #[must_use]
    pub fn record_bytes(&self) -> u64 {
        self.payload().map_or(0, |(_, _, payload)| payload.total)
    }

    /// Hands out the record part by part.
    ///
    /// # Errors
    /// Those of `part`; [`Error::Unsound`] when less of the record is there than it says, and [`Error::Io`].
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

    /// The whole record, if it has at most `max` bytes.
    ///
    /// # Errors
    /// [`Error::TooLarge`], and those of [`read_record`](Self::read_record).
    pub fn gather(&mut self, max: u64) -> Result<Vec<u8>, Error> {
        let mut record = Vec::new();
        self.gather_into(max, &mut record)?;
        Ok(record)
    }

    /// [`gather`](Self::gather) in place of what `record` holds.
    ///
    /// # Errors
    /// As there.
    pub fn gather_into(&mut self, max: u64, record: &mut Vec<u8>) -> Result<(), Error> {
        let len = self.record_bytes();
        if len > max {
            return Err(Error::TooLarge {
                what: "a row in bytes",
                len,
                max,
            });
        }
        record.clear();
        // Not by what the record says of its length: only what is there takes memory.
        self.read_record(|part| {
            record.extend_from_slice(part);
            Ok(())
        })
    }
}
