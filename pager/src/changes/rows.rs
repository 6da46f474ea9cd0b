//! Rows of two states, merged by row id.

use std::cmp::Ordering;

use super::Transaction;
use super::version::{Version, unsound};
use crate::error::Error;
use crate::format::table_page::{Cell, TablePage};
use crate::format::u32_at;

/// Where a row is.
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

/// Rows that lie next to each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Run<P> {
    first: P,
    last: P,
}

/// Rows that were next to each other, and still are.
type Pair = (RowLocation, RowLocation);

/// The rows of a table that a transaction has changed, by their row ids, each in the order of these.
///
/// Rows that lie side by side take no more memory than one.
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
    /// Where the rows were that are no longer there.
    pub fn deleted(&self) -> impl Iterator<Item = RowLocation> + '_ {
        each(&self.deleted, RowLocation::next)
    }

    /// Where the rows were, and where they are, whose record is another one.
    pub fn changed(&self) -> impl Iterator<Item = (RowLocation, RowLocation)> + '_ {
        each(&self.changed, next_pair)
    }

    /// Where the rows are that are new.
    pub fn inserted(&self) -> impl Iterator<Item = RowLocation> + '_ {
        each(&self.inserted, RowLocation::next)
    }

    /// Adds a row that is no longer there.
    pub fn add_deleted(&mut self, location: RowLocation) {
        add(&mut self.deleted, location, RowLocation::next);
    }

    /// Adds a row with another record.
    pub fn add_changed(&mut self, from: RowLocation, to: RowLocation) {
        add(&mut self.changed, (from, to), next_pair);
    }

    /// Adds a new row.
    pub fn add_inserted(&mut self, location: RowLocation) {
        add(&mut self.inserted, location, RowLocation::next);
    }

    /// How many places have to be remembered for these rows.
    #[must_use]
    pub fn stored_locations(&self) -> usize {
        self.deleted.len() + 2 * self.changed.len() + self.inserted.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.stored_locations() == 0
    }
}

/// Compares the rows in leaves of the two sides, which are in the order of their rows. `check_overflow`: whether a row may have changed
/// of which the part in its leaf is the same.
pub(super) fn compare(
    transaction: &Transaction<'_>,
    (before, old): (&Version<'_>, &[u32]),
    (after, new): (&Version<'_>, &[u32]),
    check_overflow: bool,
    max_locations: usize,
) -> Result<Rows, Error> {
    let mut rows = Rows::default();
    let (mut old, mut new) = (Cursor::new(before, old)?, Cursor::new(after, new)?);
    loop {
        let order = match (&old.at, &new.at) {
            (Some((location, one)), Some((to, other))) => match one.row_id.cmp(&other.row_id) {
                Ordering::Less => {
                    rows.add_deleted(*location);
                    Ordering::Less
                }
                Ordering::Greater => {
                    rows.add_inserted(*to);
                    Ordering::Greater
                }
                Ordering::Equal => {
                    if differ(transaction, &old, one, &new, other, check_overflow)? {
                        rows.add_changed(*location, *to);
                    }
                    Ordering::Equal
                }
            },
            (Some((location, _)), None) => {
                rows.add_deleted(*location);
                Ordering::Less
            }
            (None, Some((location, _))) => {
                rows.add_inserted(*location);
                Ordering::Greater
            }
            (None, None) => return Ok(rows),
        };
        if rows.stored_locations() > max_locations {
            return Err(Error::TooLarge {
                what: "a transaction in places of changed rows",
                len: rows.stored_locations() as u64,
                max: max_locations as u64,
            });
        }
        if order.is_le() {
            old.advance()?;
        }
        if order.is_ge() {
            new.advance()?;
        }
    }
}

/// Whether two rows have different records. Each cursor is at its row.
fn differ(
    transaction: &Transaction<'_>,
    old: &Cursor<'_, '_>,
    one: &Cell,
    new: &Cursor<'_, '_>,
    other: &Cell,
    check_overflow: bool,
) -> Result<bool, Error> {
    if one.total != other.total || old.local(one) != new.local(other) {
        return Ok(true);
    }
    if one.overflow.is_none() || one.overflow == other.overflow && !check_overflow {
        return Ok(false);
    }
    let (mut one, mut other) = (Chain::new(old.version, one), Chain::new(new.version, other));
    loop {
        // A page that both have and that was not written is the same.
        let is_same = one.next == other.next && !transaction.has_changed(one.next);
        match (one.part()?, other.part()?) {
            (None, None) => return Ok(false),
            (Some(one), Some(other)) if is_same || one.content() == other.content() => {}
            _ => return Ok(true),
        }
    }
}

/// The part of a record that lies outside of its leaf, page by page.
pub(super) struct Chain<'c, 's> {
    version: &'c Version<'s>,
    from: u32,
    /// The next page.
    pub(super) next: u32,
    /// How many bytes are to come.
    left: u64,
}

/// A page of it.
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
    pub(super) fn new(version: &'c Version<'s>, cell: &Cell) -> Self {
        Self::from_parts(version, cell.overflow, cell.total, cell.local.len())
    }

    pub(super) fn from_parts(
        version: &'c Version<'s>,
        first: Option<u32>,
        total: u64,
        local: usize,
    ) -> Self {
        Self {
            version,
            from: 0,
            next: first.unwrap_or_default(),
            left: first.map_or(0, |_| total.saturating_sub(local as u64)),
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
        // Only what is there can be asked for: no more than all pages hold.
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

/// Reads a record in place of what `record` holds.
pub(super) fn gather(
    version: &Version<'_>,
    node: &TablePage,
    cell: &Cell,
    record: &mut Vec<u8>,
) -> Result<(), Error> {
    record.clear();
    record.extend_from_slice(node.local(cell));
    let mut chain = Chain::new(version, cell);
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
    let cell = node.row(location.cell.into());
    let cell = cell.ok_or_else(|| unsound(location.page, "a row goes past its page"))?;
    gather(version, &node, &cell, record)?;
    Ok(cell.row_id)
}

/// Goes through the rows of some leaves.
struct Cursor<'c, 's> {
    version: &'c Version<'s>,
    leaves: std::slice::Iter<'c, u32>,
    page: u32,
    node: Option<TablePage>,
    next: u16,
    at: Option<(RowLocation, Cell)>,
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

    /// The part of a row of this leaf that lies in it.
    fn local(&self, cell: &Cell) -> &[u8] {
        self.node.as_ref().map_or(&[], |node| node.local(cell))
    }

    fn advance(&mut self) -> Result<(), Error> {
        self.at = None;
        loop {
            if let Some(node) = &self.node
                && usize::from(self.next) < node.len()
            {
                let row = node.row(self.next.into());
                let row = row.ok_or_else(|| unsound(self.page, "a row goes past its page"))?;
                let location = RowLocation {
                    page: self.page,
                    cell: self.next,
                };
                self.next += 1;
                self.at = Some((location, row));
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
