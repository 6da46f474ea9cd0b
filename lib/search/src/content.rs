//! Reads the content tables of full-text indexes, and handles their rowids.
//!
//! A [`Store`] has no cursors, so a [`Scan`] reads bounded batches, each of which starts after the previous key.

use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::Arc;

use crate::metering;
use crate::{Direction, Error, KeyRange, Operator, Relation, Result, Store, Value, ValueRef};

/// The memory at which a batch ends. It is large because each batch of a view may have to sort the view again.
const BATCH_BYTES: usize = 4 << 20;

/// The rowids in `first..=last`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RowidRange {
    pub first: i64,
    pub last: i64,
}

impl RowidRange {
    pub const ALL: Self = Self {
        first: i64::MIN,
        last: i64::MAX,
    };
    const EMPTY: Self = Self { first: 1, last: 0 };

    /// Returns whether [`Self::restrict`] applies the operator.
    pub fn supports(operator: Operator) -> bool {
        !matches!(operator, Operator::Match | Operator::Like | Operator::Glob)
    }

    pub fn is_empty(self) -> bool {
        self.first > self.last
    }

    /// Returns the first and the last key after [`orient`].
    pub fn keys(self, direction: Direction) -> (i64, i64) {
        match direction {
            Direction::Ascending => (self.first, self.last),
            Direction::Descending => (!self.last, !self.first),
        }
    }

    /// Keeps the rowids for which `rowid <operator> value` is true in SQL.
    pub fn restrict(&mut self, operator: Operator, value: ValueRef<'_>) {
        let value = value.numeric();
        let nearest = match value {
            ValueRef::Null => return *self = Self::EMPTY,
            ValueRef::Integer(_) | ValueRef::Real(_) => value.to_integer(),
            ValueRef::Text(_) | ValueRef::Blob(_) => i64::MAX,
        };
        let order = ValueRef::Integer(nearest).compare(value);
        let from = |included: bool| nearest.checked_add((!included).into());
        let up_to = |included: bool| nearest.checked_sub((!included).into());
        let (first, last) = match operator {
            Operator::Equal => (from(order.is_ge()), up_to(order.is_le())),
            Operator::Less => (Some(i64::MIN), up_to(order.is_lt())),
            Operator::LessOrEqual => (Some(i64::MIN), up_to(order.is_le())),
            Operator::Greater => (from(order.is_gt()), Some(i64::MAX)),
            Operator::GreaterOrEqual => (from(order.is_ge()), Some(i64::MAX)),
            Operator::Match | Operator::Like | Operator::Glob => return,
        };
        *self = first.zip(last).map_or(Self::EMPTY, |(first, last)| Self {
            first: first.max(self.first),
            last: last.min(self.last),
        });
    }
}

/// Maps a rowid to a key that ascends in the direction, or such a key back to its rowid.
#[inline]
pub(crate) fn orient(value: i64, direction: Direction) -> i64 {
    match direction {
        Direction::Ascending => value,
        Direction::Descending => !value,
    }
}

/// Returns the integer that equals a value under numeric affinity.
pub(crate) fn exact_integer(value: ValueRef<'_>) -> Option<i64> {
    let value = value.numeric();
    Some(value.to_integer()).filter(|&it| value.compare(ValueRef::Integer(it)).is_eq())
}

/// Converts a value as an INSERT into a rowid does. NULL yields `None`.
pub(crate) fn to_rowid(value: ValueRef<'_>) -> Result<Option<i64>> {
    match value {
        ValueRef::Null => Ok(None),
        _ => exact_integer(value).map(Some).ok_or(Error::Mismatch),
    }
}

/// Returns the rowid of a new row: the successor of the largest one or, if that overflows, an unused positive one.
pub(crate) fn next_rowid(store: &dyn Store, relation: &Arc<Relation>) -> Result<i64> {
    let (mut ceiling, mut unused) = (i64::MAX, 1);
    store.scan(relation, KeyRange::ALL, Direction::Descending, &mut |row| {
        let rowid = row.first().ok_or(Error::Corrupt)?.to_integer();
        if rowid < ceiling {
            unused = rowid + 1;
            return Ok(false);
        }
        ceiling -= 1;
        Ok(true)
    })?;
    if ceiling < i64::MAX {
        return Ok(unused.max(1));
    }
    match store.other_rowid(relation, unused) {
        Some(other) if !exists(store, relation, other)? => Ok(other),
        _ => Ok(unused),
    }
}

/// Returns whether a row exists, without copying it.
pub(crate) fn exists(store: &dyn Store, relation: &Arc<Relation>, rowid: i64) -> Result<bool> {
    Ok(store.find(relation, rowid, |_| Ok(()))?.is_some())
}

/// Visits the rowid and the other columns of every row. `visit` may write to other tables.
pub(crate) fn for_each_row(
    store: &dyn Store,
    relation: &Arc<Relation>,
    visit: &mut dyn FnMut(i64, &[Value]) -> Result,
) -> Result {
    let mut scan = Scan::new(relation, RowidRange::ALL, Direction::Ascending);
    scan.batch_rows = usize::MAX;
    while let Some((rowid, row)) = scan.next_buffered(store)? {
        visit(rowid, &row)?;
    }
    Ok(())
}

/// A cursor on a relation whose key is a rowid.
pub(crate) struct Scan {
    relation: Arc<Relation>,
    range: RowidRange,
    direction: Direction,
    /// The key of the current row. In external content, it can have any type and need not be unique.
    position: Option<Value>,
    batch: VecDeque<(Value, Vec<Value>)>,
    /// The size of the next batch. It grows, so that a query with a LIMIT reads little.
    batch_rows: usize,
    is_last_batch: bool,
    generation: Option<u64>,
}

impl Scan {
    pub fn new(relation: &Arc<Relation>, range: RowidRange, direction: Direction) -> Self {
        Self {
            relation: Arc::clone(relation),
            range,
            direction,
            position: None,
            batch: VecDeque::new(),
            batch_rows: 4,
            is_last_batch: false,
            generation: None,
        }
    }

    /// Returns the rowid and the other columns of the next row, as they are after the session's latest write.
    pub fn next(&mut self, store: &dyn Store) -> Result<Option<(i64, Vec<Value>)>> {
        let generation = store.generation();
        let is_stale = self.generation.is_some_and(|it| it != generation);
        let upcoming = self.batch.front().map(|(key, _)| key.as_ref());
        if is_stale && !can_resume(self.position.as_ref(), upcoming) {
            return self.next_buffered(store);
        }
        if is_stale {
            self.batch.clear();
            (self.batch_rows, self.is_last_batch) = (1, false);
        }
        self.generation = Some(generation);
        self.next_buffered(store)
    }

    fn next_buffered(&mut self, store: &dyn Store) -> Result<Option<(i64, Vec<Value>)>> {
        if self.batch.is_empty() && !self.is_last_batch && !self.range.is_empty() {
            self.read_batch(store)?;
        }
        let row = self.batch.pop_front();
        Ok(row.map(|(key, row)| (self.position.insert(key).as_ref().to_integer(), row)))
    }

    fn read_batch(&mut self, store: &dyn Store) -> Result {
        let bound = |rowid, limit| match rowid == limit {
            true => Bound::Unbounded,
            false => Bound::Included(ValueRef::Integer(rowid)),
        };
        let only = [ValueRef::Integer(self.range.first)];
        let mut keys = KeyRange {
            prefix: &[],
            lower: bound(self.range.first, i64::MIN),
            upper: bound(self.range.last, i64::MAX),
        };
        match (&self.position, self.direction) {
            (Some(key), Direction::Ascending) => keys.lower = Bound::Excluded(key.as_ref()),
            (Some(key), Direction::Descending) => keys.upper = Bound::Excluded(key.as_ref()),
            (None, _) if self.range.first == self.range.last => keys = KeyRange::prefix(&only),
            (None, _) => {}
        }
        let mut bytes = 0_usize;
        self.is_last_batch = true;
        store.scan(&self.relation, keys, self.direction, &mut |row| {
            let (&key, columns) = row.split_first().ok_or(Error::Corrupt)?;
            let is_full = self.batch.len() >= self.batch_rows || bytes >= BATCH_BYTES;
            if is_full && can_resume(self.batch.back().map(|(key, _)| key), Some(key)) {
                self.is_last_batch = false;
                return Ok(false);
            }
            let size = row.iter().map(|&value| footprint(value)).sum::<usize>();
            bytes += size;
            metering::grow(store, &mut self.batch, 1)?;
            store.reserve(size)?;
            let columns = columns.iter().map(|&it| it.into()).collect();
            self.batch.push_back((key.into(), columns));
            Ok(true)
        })?;
        self.batch_rows = self.batch_rows.saturating_mul(2);
        store.charge(bytes / 64)
    }
}

/// Returns whether a scan that starts after the key `previous` finds the key `upcoming`.
fn can_resume(previous: Option<&Value>, upcoming: Option<ValueRef<'_>>) -> bool {
    match (previous.map(Value::as_ref), upcoming) {
        (Some(ValueRef::Null), _) | (_, Some(ValueRef::Null)) => false,
        (Some(previous), Some(upcoming)) => previous.compare(upcoming).is_ne(),
        _ => true,
    }
}

fn footprint(value: ValueRef<'_>) -> usize {
    2 * size_of::<Value>() + value.payload()
}
