//! What is to be told of a transaction: which tables are compared with which, and what became of the schema.
//!
//! Where the schema was not written, a table is the one with the same root. What else there may be is found by [`Schemas`].

use std::collections::HashMap;
use std::sync::Arc;

use ferrolite_pager::Error as PagerError;
use ferrolite_pager::changes::{Changes, Place, Rows, Schema, When};
use ferrolite_pager::validate::SchemaEntry;

use super::columns::{Table, Values};
use super::schemas::Schemas;
use super::{Definition, failed};
use crate::error::Error;
use crate::import_check::is_internal;

/// The tables of a schema that were needed so far, by their roots; none for those that are not told.
#[derive(Debug, Default)]
pub(super) struct Tables(HashMap<u32, Option<Arc<Table>>>);

impl Tables {
    fn at(&mut self, schema: &Schema, root: u32) -> Result<Option<Arc<Table>>, Error> {
        if let Some(table) = self.0.get(&root) {
            return Ok(table.clone());
        }
        let mut entries = schema.entries().iter();
        let entry = entries.find(|entry| is_reported(entry) && entry.root == i64::from(root));
        let table = entry.map(|entry| Table::new(entry).map(Arc::new));
        let table = table.transpose()?;
        self.0.insert(root, table.clone());
        Ok(table)
    }
}

/// Whether it is a table with rows that are told.
pub(super) fn is_reported(entry: &SchemaEntry) -> bool {
    entry.kind == "table" && entry.root > 0 && !is_internal(entry)
}

/// A table with its root.
pub(super) type Rooted = (u32, Arc<Table>);

/// A table after the transaction, what it was before, and the rows that differ.
#[derive(Debug)]
pub(super) struct Compared {
    before: Option<Rooted>,
    after: Rooted,
    /// Which of the old columns each new one was, if they are not the same.
    columns: Option<Vec<Option<usize>>>,
    pub(super) rows: Rows,
}

impl Compared {
    pub(super) fn new(
        before: Option<Rooted>,
        after: Rooted,
        columns: Option<Vec<Option<usize>>>,
    ) -> Self {
        Self {
            before,
            after,
            columns,
            rows: Rows::default(),
        }
    }

    /// The table as it is told.
    pub(super) fn shown(&self) -> &Arc<Table> {
        &self.after.1
    }

    /// The values of a row before the transaction, in the columns after it.
    pub(super) fn values_before<'r>(
        &'r self,
        record: &'r [u8],
        row_id: i64,
    ) -> Result<Values<'r>, Error> {
        let (new, old) = (self.shown(), self.before.as_ref());
        let old = old.map_or(new, |(_, old)| old);
        let stored = old.stored(record, row_id)?;
        let Some(columns) = &self.columns else {
            return new.complete(stored);
        };
        let columns = columns.iter().enumerate().map(|(column, was)| {
            let was = was.and_then(|was| stored.get(was)).copied();
            was.map_or_else(|| new.default(column), Ok)
        });
        new.complete(columns.collect::<Result<_, _>>()?)
    }
}

#[derive(Debug, Default)]
pub(super) struct Plan {
    /// What is told before the rows.
    pub(super) first: Vec<Definition>,
    pub(super) tables: Vec<Compared>,
    /// What is told behind them.
    pub(super) last: Vec<Definition>,
}

impl Plan {
    pub(super) fn new(changes: &Changes<'_>, tables: &mut Tables) -> Result<Self, Error> {
        let (old, new) = (changes.schema(When::Before), changes.schema(When::After));
        let mut plan = Self::default();
        if Arc::ptr_eq(old, new) {
            for root in changes.touched() {
                if let Some(table) = tables.at(new, root)? {
                    let before = Some((root, Arc::clone(&table)));
                    plan.tables.push(Compared::new(before, (root, table), None));
                }
            }
            return Ok(plan);
        }
        // What has stayed is parsed again when it is next needed.
        *tables = Tables::default();
        Schemas::new(changes).compare(&mut plan)?;
        Ok(plan)
    }

    /// Finds the rows that differ. False if there are more than can be told.
    pub(super) fn find_rows(
        &mut self,
        changes: &Changes<'_>,
        max_ranges: usize,
    ) -> Result<bool, Error> {
        let mut left = max_ranges;
        for table in &mut self.tables {
            let before = table.before.as_ref().map(|(root, _)| *root);
            let found = changes.rows(before, Some(table.after.0), left);
            table.rows = match found {
                Err(PagerError::TooLarge { .. }) => return Ok(false),
                found => found.map_err(failed)?,
            };
            left = left.saturating_sub(table.rows.places());
            if before.is_some() && !table.shown().has_row_ids {
                table.rows = by_key(changes, table)?;
            }
        }
        Ok(true)
    }
}

/// The same rows, known by their keys and not by the row ids that are kept for them: REPLACE gives the row another one.
fn by_key(changes: &Changes<'_>, table: &Compared) -> Result<Rows, Error> {
    let mut record = Vec::new();
    let mut key = |when, place| {
        let row_id = changes.read(when, place, &mut record).map_err(failed)?;
        let values = match when {
            When::Before => table.values_before(&record, row_id)?,
            When::After => table.shown().values(&record, row_id)?,
        };
        Ok::<_, Error>(table.shown().key_of(&values.all()))
    };
    let mut rows = Rows::default();
    let mut gone = HashMap::new();
    let mut come = Vec::new();
    for place in table.rows.gone() {
        gone.insert(key(When::Before, place)?, place);
    }
    for (from, to) in table.rows.changed() {
        let was = key(When::Before, from)?;
        if was == key(When::After, to)? {
            rows.add_changed(from, to);
        } else {
            gone.insert(was, from);
            come.push(to);
        }
    }
    come.extend(table.rows.come());
    for place in come {
        match gone.remove(&key(When::After, place)?) {
            Some(from) => rows.add_changed(from, place),
            None => rows.add_come(place),
        }
    }
    let mut gone: Vec<Place> = gone.into_values().collect();
    gone.sort_unstable();
    gone.into_iter().for_each(|place| rows.add_gone(place));
    Ok(rows)
}
