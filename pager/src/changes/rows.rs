//! Row comparison: merges the rows of two database states by row id.

use std::cmp::Ordering;

use super::Transaction;
use super::version::{Version, unsound};
use crate::error::{Error, check_limit};
use crate::format::table_page::TablePage;
use crate::format::{Payload, u32_at};

/// The location of a row: a leaf page and a cell in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowLocation {
    page: u32,
    cell: u16,
}

impl RowLocation {
    fn next(self) -> Self {
        Self {
            cell: self.cell.saturating_add(1),
            ..self
        }
    }
}

/// A run of adjacent rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Run<P> {
    first: P,
    last: P,
}

/// The old and new locations of a row.
type Pair = (RowLocation, RowLocation);

/// The deleted, updated and inserted rows of one table, each in row id order.
///
/// Adjacent rows are run-length encoded and take no more memory than a single row.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Rows {
    deleted: Vec<Run<RowLocation>>,
    changed: Vec<Run<Pair>>,
    inserted: Vec<Run<RowLocation>>,
}

fn add<P: Copy + PartialEq>(runs: &mut Vec<Run<P>>, location: P, next: impl Fn(P) -> P) {
    match runs.last_mut() {
        Some(run) if next(run.last) == location => run.last = location,
        _ => runs.push(Run {
            first: location,
            last: location,
        }),
    }
}

fn each<P: Copy + PartialEq>(runs: &[Run<P>], next: fn(P) -> P) -> impl Iterator<Item = P> + '_ {
    runs.iter().flat_map(move |run| {
        let last = run.last;
        std::iter::successors(Some(run.first), move |location| {
            (*location != last).then(|| next(*location))
        })
    })
}

fn next_pair((old, new): Pair) -> Pair {
    (old.next(), new.next())
}

impl Rows {
    /// Returns the old locations of the deleted rows.
    pub fn deleted(&self) -> impl Iterator<Item = RowLocation> + '_ {
        each(&self.deleted, RowLocation::next)
    }

    /// Returns the old and new locations of the rows whose record changed.
    pub fn changed(&self) -> impl Iterator<Item = (RowLocation, RowLocation)> + '_ {
        each(&self.changed, next_pair)
    }

    /// Returns the locations of the inserted rows.
    pub fn inserted(&self) -> impl Iterator<Item = RowLocation> + '_ {
        each(&self.inserted, RowLocation::next)
    }

    /// Adds a deleted row.
    pub fn add_deleted(&mut self, location: RowLocation) {
        add(&mut self.deleted, location, RowLocation::next);
    }

    /// Adds a row whose record changed.
    pub fn add_changed(&mut self, from: RowLocation, to: RowLocation) {
        add(&mut self.changed, (from, to), next_pair);
    }

    /// Adds an inserted row.
    pub fn add_inserted(&mut self, location: RowLocation) {
        add(&mut self.inserted, location, RowLocation::next);
    }

    /// Returns the number of locations stored for these rows, counting a run of adjacent rows once.
    #[must_use]
    pub fn stored_locations(&self) -> usize {
        self.deleted.len() + 2 * self.changed.len() + self.inserted.len()
    }

    /// Returns whether there are no rows.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.stored_locations() == 0
    }
}

/// How the records of two rows with the same row id are compared.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Comparison {
    /// They are equal if their local payloads and their first overflow pages are the same.
    Local,
    /// A row may have changed although its local payload did not.
    Overflow,
    /// They always differ.
    None,
}

/// Compares the rows in the old and new leaves, which must be in row id order.
pub(super) fn compare(
    transaction: &Transaction<'_>,
    (before, old): (&Version<'_>, &[u32]),
    (after, new): (&Version<'_>, &[u32]),
    comparison: Comparison,
    max_locations: usize,
) -> Result<Rows, Error> {
    let mut rows = Rows::default();
    let (mut old, mut new) = (Cursor::new(before, old)?, Cursor::new(after, new)?);
    loop {
        let order = match (&old.at, &new.at) {
            (Some(one), Some(other)) => one.id.cmp(&other.id),
            (Some(_), None) => Ordering::Less,
            (None, Some(_)) => Ordering::Greater,
            (None, None) => return Ok(rows),
        };
        match (order, &old.at, &new.at) {
            (Ordering::Less, Some(row), _) => rows.add_deleted(row.location),
            (Ordering::Greater, _, Some(row)) => rows.add_inserted(row.location),
            (_, Some(one), Some(other)) => {
                let (was, is) = (&one.payload, &other.payload);
                if differ(transaction, &old, was, &new, is, comparison)? {
                    rows.add_changed(one.location, other.location);
                }
            }
            _ => {}
        }
        let what = "a transaction in places of changed rows";
        check_limit(what, rows.stored_locations() as u64, max_locations as u64)?;
        if order.is_le() {
            old.advance()?;
        }
        if order.is_ge() {
            new.advance()?;
        }
    }
}

/// Returns whether two rows have different records. Each cursor must be at its row.
fn differ(
    transaction: &Transaction<'_>,
    old: &Cursor<'_, '_>,
    one: &Payload,
    new: &Cursor<'_, '_>,
    other: &Payload,
    comparison: Comparison,
) -> Result<bool, Error> {
    if comparison == Comparison::None
        || one.total != other.total
        || old.local(one) != new.local(other)
    {
        return Ok(true);
    }
    if one.overflow.is_none() || one.overflow == other.overflow && comparison == Comparison::Local {
        return Ok(false);
    }
    let (mut one, mut other) = (Chain::new(old.version, one), Chain::new(new.version, other));
    loop {
        // A page that is in both chains and was not written is unchanged.
        let is_same = one.next == other.next && !transaction.has_changed(one.next);
        match (one.part()?, other.part()?) {
            (None, None) => return Ok(false),
            (Some(one), Some(other)) if is_same || one.content() == other.content() => {}
            _ => return Ok(true),
        }
    }
}

/// A cursor over the overflow chain of a record.
pub(super) struct Chain<'c, 's> {
    version: &'c Version<'s>,
    from: u32,
    /// The next page.
    pub(super) next: u32,
    /// The number of remaining bytes.
    left: u64,
}

/// One overflow page.
pub(super) struct Part {
    node: TablePage,
    len: usize,
}

impl Part {
    fn content(&self) -> &[u8] {
        self.node.usable().get(4..4 + self.len).unwrap_or_default()
    }
}

impl<'c, 's> Chain<'c, 's> {
    pub(super) fn new(version: &'c Version<'s>, payload: &Payload) -> Self {
        let outside = payload.total.saturating_sub(payload.local.len() as u64);
        Self {
            version,
            from: 0,
            next: payload.overflow.unwrap_or_default(),
            left: payload.overflow.map_or(0, |_| outside),
        }
    }

    pub(super) fn part(&mut self) -> Result<Option<Part>, Error> {
        if self.left == 0 {
            return Ok(None);
        }
        if self.next == 0 {
            return Err(unsound(self.from, "an overflow chain ends early"));
        }
        let node = self.version.node(self.next)?;
        let bytes = node.usable().len().saturating_sub(4);
        // Bound the claimed length by the capacity of all pages.
        if bytes == 0 || self.left / bytes as u64 > u64::from(self.version.pages()) {
            return Err(unsound(self.next, "a record is larger than the database"));
        }
        let len = usize::try_from(self.left).map_or(bytes, |left| left.min(bytes));
        self.from = self.next;
        self.next = u32_at(node.usable(), 0).unwrap_or_default();
        self.left -= len as u64;
        Ok(Some(Part { node, len }))
    }
}

/// Returns the row id and the payload of a cell of the leaf `node`, whose number is `page`.
pub(super) fn row(node: &TablePage, page: u32, cell: usize) -> Result<(i64, Payload), Error> {
    node.row(cell)
        .ok_or_else(|| unsound(page, "a row extends past its page"))
}

/// Replaces the contents of `record` with the whole payload.
pub(super) fn gather(
    version: &Version<'_>,
    node: &TablePage,
    payload: &Payload,
    record: &mut Vec<u8>,
) -> Result<(), Error> {
    record.clear();
    record.extend_from_slice(node.local(payload));
    let mut chain = Chain::new(version, payload);
    while let Some(part) = chain.part()? {
        record.extend_from_slice(part.content());
    }
    Ok(())
}

pub(super) fn read(
    version: &Version<'_>,
    location: RowLocation,
    record: &mut Vec<u8>,
) -> Result<i64, Error> {
    let node = version.node(location.page)?;
    let (row_id, payload) = row(&node, location.page, location.cell.into())?;
    gather(version, &node, &payload, record)?;
    Ok(row_id)
}

/// The row at a [`Cursor`].
struct Row {
    location: RowLocation,
    id: i64,
    payload: Payload,
}

/// A cursor over the rows of a list of leaves.
struct Cursor<'c, 's> {
    version: &'c Version<'s>,
    leaves: std::slice::Iter<'c, u32>,
    page: u32,
    node: Option<TablePage>,
    next: u16,
    at: Option<Row>,
}

impl<'c, 's> Cursor<'c, 's> {
    fn new(version: &'c Version<'s>, leaves: &'c [u32]) -> Result<Self, Error> {
        let mut cursor = Self {
            version,
            leaves: leaves.iter(),
            page: 0,
            node: None,
            next: 0,
            at: None,
        };
        cursor.advance()?;
        Ok(cursor)
    }

    /// Returns the local payload of a row in the current leaf.
    fn local(&self, payload: &Payload) -> &[u8] {
        self.node.as_ref().map_or(&[], |node| node.local(payload))
    }

    fn advance(&mut self) -> Result<(), Error> {
        self.at = None;
        loop {
            if let Some(node) = &self.node
                && usize::from(self.next) < node.len()
            {
                let (page, cell) = (self.page, self.next);
                let (id, payload) = row(node, page, cell.into())?;
                self.next += 1;
                self.at = Some(Row {
                    location: RowLocation { page, cell },
                    id,
                    payload,
                });
                return Ok(());
            }
            let Some(page) = self.leaves.next() else {
                return Ok(());
            };
            (self.page, self.next) = (*page, 0);
            self.node = Some(self.version.node(*page)?);
        }
    }
}
