//! The decoding plan for a transaction: the pairs of tables to compare, and the schema changes.
//!
//! If the schema was not written, tables are matched by root page. Otherwise [`Schemas`] matches them.

use std::cell::Cell;
use std::collections::HashMap;
use std::sync::Arc;

use ferrolite_pager::Error as PagerError;
use ferrolite_pager::changes::{Changes, RowLocation, Rows, Schema, When};
use ferrolite_pager::validate::SchemaEntry;
use ferrolite_sql_runtime::error::Error;

use super::columns::{Table, Values};
use super::schemas::Schemas;
use super::virtual_tables::without_shadows;
use super::{Definition, failed};
use crate::import_check::is_internal;

/// A cache of a schema's tables by root page, each with whether it is a shadow table. Internal tables map to `None`.
#[derive(Debug, Default)]
pub(super) struct Tables(HashMap<u32, Option<(Arc<Table>, bool)>>);

impl Tables {
    fn at(&mut self, schema: &Schema, root: u32) -> Result<Option<(Arc<Table>, bool)>, Error> {
        if let Some(table) = self.0.get(&root) {
            return Ok(table.clone());
        }
        let is_it = |entry: &&SchemaEntry| is_reported(entry) && entry.root == i64::from(root);
        let is_shadow = without_shadows(schema.entries()).find(is_it).is_none();
        let table = schema.entries().iter().find(is_it).map(Table::new);
        let table = table.transpose()?.map(|table| (Arc::new(table), is_shadow));
        self.0.insert(root, table.clone());
        Ok(table)
    }
}

/// Returns whether the entry is a table whose rows are reported.
pub(super) fn is_reported(entry: &SchemaEntry) -> bool {
    // The engine keeps the state of CREATE SEQUENCE in such a table. Earlier releases also had one for each counter.
    let sequence = entry.name.strip_prefix("__turso_internal_seq_");
    let is_sequence = sequence.is_some_and(|name| !name.starts_with("__turso_internal"));
    entry.kind == "table" && entry.root > 0 && (is_sequence || !is_internal(entry))
}

/// A table with its root page.
pub(super) type Rooted = (u32, Arc<Table>);

pub(super) fn rooted(entry: &SchemaEntry) -> Result<Rooted, Error> {
    let root = u32::try_from(entry.root).unwrap_or_default();
    Ok((root, Arc::new(Table::new(entry)?)))
}

/// A table after the transaction, its previous version, and the rows that differ.
#[derive(Debug)]
pub(super) struct Compared {
    before: Option<Rooted>,
    after: Rooted,
    /// For each new column, the position of the old column. `None` if the columns are unchanged.
    columns: Option<Vec<Option<usize>>>,
    pub(super) rows: Rows,
    /// The largest rowid that the events so far have written.
    pub(super) largest_id: Cell<Option<i64>>,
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
            largest_id: Cell::default(),
        }
    }

    /// Returns the table before the transaction, unless it is new.
    pub(super) fn old(&self) -> Option<&Table> {
        self.before.as_ref().map(|(_, table)| &**table)
    }

    /// Returns whether a column was dropped, so that equal records can have different values.
    pub(super) fn has_lost_columns(&self) -> bool {
        let (Some(columns), Some(old)) = (&self.columns, self.old()) else {
            return false;
        };
        columns.iter().flatten().count() < old.columns.len()
    }

    /// Returns the table as it is reported.
    pub(super) fn shown(&self) -> &Arc<Table> {
        &self.after.1
    }

    /// Returns the values of an old row, mapped to the new columns.
    pub(super) fn values_before<'r>(
        &'r self,
        record: &'r [u8],
        row_id: i64,
    ) -> Result<Values<'r>, Error> {
        let new = self.shown();
        let stored = self.old().unwrap_or(new).stored(record, row_id)?;
        let Some(columns) = &self.columns else {
            return new.complete(stored);
        };
        let columns = columns.iter().enumerate().map(|(column, was)| {
            let was = was.and_then(|was| stored.get(was)).copied();
            was.unwrap_or_else(|| new.default(column))
        });
        new.complete(columns.collect())
    }
}

#[derive(Debug, Default)]
pub(super) struct Plan {
    /// The schema changes that are reported before the rows.
    pub(super) first: Vec<Definition>,
    pub(super) tables: Vec<Compared>,
    /// The schema changes that are reported after the rows.
    pub(super) last: Vec<Definition>,
    pub(super) shadows: Vec<Compared>,
}

impl Plan {
    pub(super) fn new(changes: &Changes<'_>, tables: &mut Tables) -> Result<Self, Error> {
        let (old, new) = (changes.schema(When::Before), changes.schema(When::After));
        let mut plan = Self::default();
        if Arc::ptr_eq(old, new) {
            for root in changes.touched() {
                if let Some((table, is_shadow)) = tables.at(new, root)? {
                    let before = Some((root, Arc::clone(&table)));
                    let compared = Compared::new(before, (root, table), None);
                    match is_shadow {
                        true => plan.shadows.push(compared),
                        false => plan.tables.push(compared),
                    }
                }
            }
            return Ok(plan);
        }
        // Unchanged tables are parsed again when they are next needed.
        *tables = Tables::default();
        Schemas::new(changes).compare(&mut plan)?;
        Ok(plan)
    }

    /// Finds the rows that differ. Returns `false` if there are too many to report.
    pub(super) fn find_rows(
        &mut self,
        changes: &Changes<'_>,
        max_ranges: usize,
    ) -> Result<bool, Error> {
        let mut left = max_ranges;
        for table in self.tables.iter_mut().chain(&mut self.shadows) {
            let before = table.before.as_ref().map(|(root, _)| *root);
            let found = match before.filter(|_| table.has_lost_columns()) {
                Some(before) => changes.all_rows(before, table.after.0, left),
                None => changes.rows(before, Some(table.after.0), left),
            };
            table.rows = match found {
                Err(PagerError::TooLarge { .. }) => return Ok(false),
                found => found.map_err(failed)?,
            };
            left = left.saturating_sub(table.rows.stored_locations());
            if before.is_some() && !table.shown().has_row_ids {
                table.rows = by_key(changes, table)?;
            }
        }
        Ok(true)
    }
}

/// Matches the changed rows by primary key instead of by their hidden rowid, which REPLACE changes.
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
    for place in table.rows.deleted() {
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
    come.extend(table.rows.inserted());
    for place in come {
        match gone.remove(&key(When::After, place)?) {
            Some(from) => rows.add_changed(from, place),
            None => rows.add_inserted(place),
        }
    }
    let mut gone: Vec<RowLocation> = gone.into_values().collect();
    gone.sort_unstable();
    gone.into_iter().for_each(|place| rows.add_deleted(place));
    Ok(rows)
}
