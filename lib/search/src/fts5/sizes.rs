//! The token counts in `%_docsize`, whose `sz` is a blob with one varint for each column.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::{Direction, Error, KeyRange, Relation, Result, Store, ValueRef, varint};

/// The number of rows that a scan visits in the time of one lookup.
const LOOKUP_COST: usize = 8;
const FIRST_BATCH: usize = 32;
const LARGEST_BATCH: usize = 1024;

/// Emits the counts of a `%_docsize` row, or returns `None` if the row is damaged.
fn decode(row: &[ValueRef<'_>], columns: usize, mut emit: impl FnMut(i64)) -> Option<()> {
    let mut blob = match *row.get(1)? {
        ValueRef::Blob(blob) => blob,
        ValueRef::Text(text) => text.as_bytes(),
        _ => return None,
    };
    for _ in 0..columns {
        emit(u32::try_from(varint::read(&mut blob).ok()?).ok()?.into());
    }
    blob.is_empty().then_some(())
}

/// Returns the token count of each column of a row.
pub(super) fn read(
    store: &dyn Store,
    docsize: &Arc<Relation>,
    rowid: i64,
    columns: usize,
) -> Result<Vec<i64>> {
    let mut sizes = Vec::new();
    let read = |row: &[ValueRef<'_>]| Ok(decode(row, columns, |size| sizes.push(size)));
    let found = store.find(docsize, rowid, read)?;
    found.flatten().map(|()| sizes).ok_or(Error::Corrupt)
}

/// Reads the total token counts of a query's rows.
///
/// It looks rows up one by one, and occasionally reads a batch instead. It continues with growing batches for as long as
/// enough of their rows are requested. This measures the density of matches however the rowids are spaced.
#[derive(Default)]
pub(super) struct Lengths {
    /// The rest of the batch. The length of a damaged row is `None`.
    batch: VecDeque<(i64, Option<i64>)>,
    batch_rows: usize,
    hits: usize,
    misses: usize,
    previous: i64,
    generation: u64,
}

impl Lengths {
    pub fn get(
        &mut self,
        store: &dyn Store,
        docsize: &Arc<Relation>,
        rowid: i64,
        columns: usize,
    ) -> Result<i64> {
        let generation = store.generation();
        if generation != self.generation {
            self.generation = generation;
            self.batch.clear();
        }
        while self.batch.pop_front_if(|it| it.0 != rowid).is_some() {}
        if self.batch.is_empty() {
            self.read_batch(store, docsize, rowid, columns)?;
        } else if rowid != self.previous {
            self.hits += 1;
        }
        self.previous = rowid;
        match self.batch.front() {
            Some(&(found, Some(length))) if found == rowid => Ok(length),
            _ => Err(Error::Corrupt),
        }
    }

    fn read_batch(
        &mut self,
        store: &dyn Store,
        docsize: &Arc<Relation>,
        rowid: i64,
        columns: usize,
    ) -> Result {
        self.misses = (self.misses + 1) % 64;
        self.batch_rows = if self.hits * LOOKUP_COST > self.batch_rows {
            (self.batch_rows * 2).min(LARGEST_BATCH)
        } else if self.misses == 8 {
            FIRST_BATCH
        } else {
            1
        };
        self.hits = 0;
        let key = [ValueRef::Integer(rowid)];
        let (range, direction) = match self.batch_rows {
            1 => (KeyRange::prefix(&key), Direction::Ascending),
            _ if rowid < self.previous => {
                (KeyRange::between(i64::MIN, rowid), Direction::Descending)
            }
            _ => (KeyRange::between(rowid, i64::MAX), Direction::Ascending),
        };
        store.scan(docsize, range, direction, &mut |row| {
            let Some(&ValueRef::Integer(rowid)) = row.first() else {
                return Err(Error::Corrupt);
            };
            let mut length = 0;
            let decoded = decode(row, columns, |size| length += size);
            self.batch.push_back((rowid, decoded.map(|()| length)));
            Ok(self.batch.len() < self.batch_rows)
        })
    }
}
