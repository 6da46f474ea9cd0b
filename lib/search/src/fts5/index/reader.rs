//! The iterators that queries use.
//!
//! The session can write between two steps of an iterator. The iterator then compares the structure with its snapshot,
//! and if the index has changed, opens the new segments at its position. It stays at its row even if that was deleted.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::cursor::Source;
use super::positions::{self, Position};
use super::prefix::{Window, capacity_among};
use super::structure::Structure;
use super::union::{Scan, Union};
use super::{Index, MAIN_INDEX};
use crate::content::{RowidRange, orient};
use crate::{Direction, Result, Store};

/// The segments of an index, as a query sees them.
#[derive(Debug, Clone)]
pub(crate) struct Reader {
    index: Index,
    snapshot: Arc<Snapshot>,
    generation: u64,
    /// The size in bytes of the buffer of each prefix.
    window_capacity: usize,
}

#[derive(Debug)]
struct Snapshot {
    structure: Structure,
    writes: u64,
    sources: Vec<Source>,
}

impl Index {
    pub(crate) fn reader(&self, store: &dyn Store) -> Result<Reader> {
        let structure = Structure::read(&self.storage(store))?;
        let sources = structure.segments().map(Source::new).collect();
        let snapshot = Arc::new(Snapshot {
            structure,
            writes: self.0.writes.load(Ordering::Relaxed),
            sources,
        });
        Ok(Reader {
            index: self.clone(),
            snapshot,
            generation: store.generation(),
            window_capacity: capacity_among(1),
        })
    }
}

impl Reader {
    /// Divides the memory for prefixes among this many.
    pub(crate) fn share_among(&mut self, prefixes: usize) {
        self.window_capacity = capacity_among(prefixes);
    }

    /// Brings the snapshot up to date, and returns whether the index may have changed.
    #[inline]
    fn refresh(&mut self, store: &dyn Store) -> Result<bool> {
        Ok(self.generation != store.generation() && self.reload(store)?)
    }

    #[cold]
    fn reload(&mut self, store: &dyn Store) -> Result<bool> {
        let current = Self {
            window_capacity: self.window_capacity,
            ..self.index.reader(store)?
        };
        let old = std::mem::replace(self, current).snapshot;
        Ok(old.writes != self.snapshot.writes || old.structure != self.snapshot.structure)
    }

    /// Opens the rows in a range that contain a token, or any token with this prefix, at the first one.
    pub(crate) fn doclist(
        &self,
        store: &dyn Store,
        token: &[u8],
        prefix: bool,
        direction: Direction,
        range: RowidRange,
    ) -> Result<Doclist> {
        let (first, last) = range.keys(direction);
        let mut prefixes = self.index.0.layout.prefixes_of(token);
        let index = prefixes
            .find(|(_, part)| prefix && part.len() == token.len())
            .map(|(index, _)| index);
        store.reserve(token.len())?;
        let mut lookup = Lookup {
            reader: self.clone(),
            term: [&[index.unwrap_or(MAIN_INDEX)], token].concat(),
            scan: prefix && index.is_none(),
            direction,
            last,
        };
        lookup.reader.refresh(store)?;
        let rows = lookup.open(store, first)?;
        Ok(Doclist {
            key: rows.key().filter(|&key| key <= last),
            lookup,
            rows,
            positions: Vec::new(),
            loaded: false,
        })
    }

    /// Opens the entries of all tokens from `from` on, at the first one.
    pub(crate) fn terms(&self, store: &dyn Store, from: &[u8]) -> Result<Terms> {
        let mut reader = self.clone();
        reader.refresh(store)?;
        let term = [&[MAIN_INDEX], from].concat();
        let scan = reader.scan(store, &term, i64::MIN)?;
        let mut terms = Terms {
            reader,
            scan,
            term,
            rowid: None,
            positions: Vec::new(),
        };
        terms.follow_scan();
        Ok(terms)
    }

    /// Opens a scan at the first live entry from a term and rowid.
    fn scan(&self, store: &dyn Store, term: &[u8], rowid: i64) -> Result<Scan> {
        let storage = self.index.storage(store);
        let mut scan = Scan::open(&storage, &self.snapshot.sources, term)?;
        if scan.term() == Some(term) {
            scan.entries.seek(&storage, rowid)?;
        }
        scan.skip_deleted(&storage)?;
        Ok(scan)
    }
}

/// What a [`Doclist`] searches for.
#[derive(Debug)]
struct Lookup {
    reader: Reader,
    term: Vec<u8>,
    /// Whether `term` is a prefix of the keys.
    scan: bool,
    direction: Direction,
    /// The last rowid, after [`orient`].
    last: i64,
}

impl Lookup {
    fn open(&self, store: &dyn Store, start: i64) -> Result<Rows> {
        let (storage, sources) = (
            self.reader.index.storage(store),
            &self.reader.snapshot.sources,
        );
        if self.scan {
            Window::read(
                &storage,
                sources,
                &self.term,
                self.direction,
                start,
                self.last,
                self.reader.window_capacity,
            )
            .map(Rows::Prefix)
        } else {
            Union::open(&storage, sources, &self.term, self.direction, start).map(Rows::Term)
        }
    }
}

#[derive(Debug)]
enum Rows {
    Term(Union),
    Prefix(Window),
}

impl Rows {
    #[inline]
    fn key(&self) -> Option<i64> {
        match self {
            Self::Term(union) => union.key(),
            Self::Prefix(window) => window.key(),
        }
    }
}

/// The rows that contain a token or prefix, in rowid order.
#[derive(Debug)]
pub(crate) struct Doclist {
    lookup: Lookup,
    rows: Rows,
    /// The current rowid after [`orient`]. `rows` is ahead of it if the row has been deleted.
    key: Option<i64>,
    positions: Vec<Position>,
    loaded: bool,
}

impl Doclist {
    /// Returns the current row, or `None` at the end.
    #[inline]
    pub(crate) fn rowid(&self) -> Option<i64> {
        self.key.map(|key| orient(key, self.lookup.direction))
    }

    #[inline]
    pub(crate) fn next(&mut self, store: &dyn Store) -> Result {
        self.advance(store, self.key.and_then(|key| key.checked_add(1)))
    }

    /// Moves to the first row at or past `rowid` in the doclist's direction, but never back. Leaves a deleted row.
    #[inline]
    pub(crate) fn seek(&mut self, store: &dyn Store, rowid: i64) -> Result {
        let target = orient(rowid, self.lookup.direction);
        let Some(key) = self.key else {
            return Ok(());
        };
        if key < target
            || self.lookup.reader.generation != store.generation()
            || self.rows.key() != self.key
        {
            self.advance(store, Some(key.max(target)))?;
        }
        Ok(())
    }

    #[inline(always)]
    fn advance(&mut self, store: &dyn Store, target: Option<i64>) -> Result {
        self.positions.clear();
        (self.key, self.loaded) = (None, false);
        let Some(target) = target.filter(|&key| key <= self.lookup.last) else {
            return Ok(());
        };
        if self.lookup.reader.generation == store.generation()
            && let Rows::Term(union) = &mut self.rows
            && union.key() < Some(target)
            && let Some(key) = union.advance_near(target)
        {
            self.key = Some(key).filter(|&key| key <= self.lookup.last);
            return Ok(());
        }
        self.advance_far(store, target)
    }

    #[inline(never)]
    fn advance_far(&mut self, store: &dyn Store, target: i64) -> Result {
        let reader = &mut self.lookup.reader;
        let arrived = !reader.refresh(store)?
            && match &mut self.rows {
                Rows::Term(union) => union
                    .seek(&reader.index.storage(store), target)
                    .map(|()| true)?,
                Rows::Prefix(window) => window.seek(target),
            };
        if !arrived {
            self.reopen(store, target)?;
        }
        self.key = self.rows.key().filter(|&key| key <= self.lookup.last);
        Ok(())
    }

    #[cold]
    fn reopen(&mut self, store: &dyn Store, start: i64) -> Result {
        if let Rows::Prefix(window) = &mut self.rows {
            // Frees the buffer before the next one is filled.
            *window = Window::default();
        }
        self.rows = self.lookup.open(store, start)?;
        Ok(())
    }

    /// Returns the sorted positions in the current row. There are none with `detail=none`.
    pub(crate) fn positions(&mut self, store: &dyn Store) -> Result<&[Position]> {
        if let Some(key) = self.key.filter(|_| !self.loaded) {
            if self.lookup.reader.refresh(store)? {
                self.reopen(store, key)?;
            }
            let storage = self.lookup.reader.index.storage(store);
            self.positions.clear();
            match &mut self.rows {
                rows if rows.key() != Some(key) => {}
                Rows::Term(union) => {
                    positions::decode(union.positions(&storage)?, &storage, &mut self.positions)?
                }
                Rows::Prefix(window) => window.positions(&storage, &mut self.positions)?,
            }
            self.loaded = true;
        }
        Ok(&self.positions)
    }

    /// Counts the current row and those after it.
    pub(crate) fn count(mut self, store: &dyn Store) -> Result<u64> {
        let mut count = 0;
        while self.key.is_some() {
            count += 1;
            self.next(store)?;
        }
        Ok(count)
    }
}

/// Each pair of a token and a row that contains it, in ascending order.
#[derive(Debug)]
pub(crate) struct Terms {
    reader: Reader,
    scan: Scan,
    term: Vec<u8>,
    rowid: Option<i64>,
    positions: Vec<Position>,
}

impl Terms {
    /// Returns the current token and rowid, or `None` at the end.
    pub(crate) fn entry(&self) -> Option<(&[u8], i64)> {
        self.term.strip_prefix(&[MAIN_INDEX]).zip(self.rowid)
    }

    fn follow_scan(&mut self) {
        self.scan
            .term()
            .unwrap_or_default()
            .clone_into(&mut self.term);
        self.rowid = self.scan.entries.key();
    }

    /// Brings the scan up to date, and returns whether it is at the current entry rather than past it.
    fn refresh(&mut self, store: &dyn Store) -> Result<bool> {
        let Some(rowid) = self.rowid else {
            return Ok(false);
        };
        if self.reader.refresh(store)? {
            self.scan = self.reader.scan(store, &self.term, rowid)?;
        }
        Ok(self.scan.entries.key() == self.rowid && self.scan.term() == Some(&self.term))
    }

    pub(crate) fn next(&mut self, store: &dyn Store) -> Result {
        if self.refresh(store)? {
            let storage = self.reader.index.storage(store);
            self.scan.entries.step(&storage)?;
            self.scan.skip_deleted(&storage)?;
        }
        self.follow_scan();
        Ok(())
    }

    /// Returns the sorted positions of the current entry.
    pub(crate) fn positions(&mut self, store: &dyn Store) -> Result<&[Position]> {
        self.positions.clear();
        if self.refresh(store)? {
            let storage = self.reader.index.storage(store);
            positions::decode(
                self.scan.entries.positions(&storage)?,
                &storage,
                &mut self.positions,
            )?;
        }
        Ok(&self.positions)
    }
}
