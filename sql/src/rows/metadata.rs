//! The state of a database besides its schema and its rows: AUTOINCREMENT counters, statistics and header fields.
//!
//! Changes are reported as statements. A replica advances its counters as it inserts rows, so a counter is reported
//! only if it differs from the value that the other events produce.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrolite_pager::changes::{Changes, RowLocation, State, Transaction, When};
use ferrolite_pager::content;
use ferrolite_pager::format::RawHeader;
use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_runtime::value::{OwnedValue, ValueRef};
use ferrolite_sql_text::literal;

use super::columns::shown;
use super::plan::Plan;
use super::{Definition, Kind, Operation, failed};

const COUNTERS: &str = "sqlite_sequence";
const STATISTICS: &str = "sqlite_stat1";

/// The rows of an internal table that describe one table, without the table's name.
type Rows = Vec<Vec<OwnedValue>>;

/// The internal tables after the last transaction.
#[derive(Debug, Default)]
pub(super) struct Metadata(Option<[InternalTable; 2]>);

impl Metadata {
    /// Returns the statements that complete a transaction whose other events have been reported.
    pub(super) fn statements(
        &mut self,
        transaction: &Transaction<'_>,
        changes: &Changes<'_>,
        plan: &Plan,
    ) -> Result<Vec<Definition>, Error> {
        let [counters, statistics] = match &mut self.0 {
            Some(tables) => tables,
            none => none.insert([
                InternalTable::read(changes, COUNTERS)?,
                InternalTable::read(changes, STATISTICS)?,
            ]),
        };
        let mut statements = counter_statements(counters, changes, plan)?;
        statements.extend(statistics_statements(statistics, changes, plan)?);
        if transaction.changed.first() == Some(&1) {
            let (before, after) = (pragmas(transaction.before)?, pragmas(transaction.after)?);
            for ((name, old), (_, new)) in before.into_iter().zip(after) {
                if old != new {
                    let sql = format!("PRAGMA {name} = {}", new.cast_signed());
                    statements.push(statement(Kind::Pragma, name, sql));
                }
            }
        }
        Ok(statements)
    }
}

fn pragmas(state: &dyn State) -> Result<[(&'static str, u32); 2], Error> {
    let page = (state.pages() > 0).then(|| state.page(1)).transpose();
    let page = page.map_err(|error| Error::io(&error.to_string()))?;
    let header = page.as_deref().map(RawHeader::new);
    Ok([
        ("user_version", header.map_or(0, RawHeader::user_version)),
        (
            "application_id",
            header.map_or(0, RawHeader::application_id),
        ),
    ])
}

fn counter_statements(
    counters: &mut InternalTable,
    changes: &Changes<'_>,
    plan: &Plan,
) -> Result<Vec<Definition>, Error> {
    // The replica's counters, as far as they may differ.
    let mut replica = counters.advance(changes)?;
    for table in dropped(plan).filter(|it| it.kind == Kind::Table) {
        replica.insert(table.name.clone(), Rows::new());
    }
    let tables = || plan.tables.iter().filter(|it| it.shown().has_counter);
    let mut take = |name: &str| {
        let rows = replica.insert(name.to_owned(), Rows::new());
        rows.unwrap_or_else(|| counters.rows_of(name))
    };
    // A counter moves with its table.
    let taken = tables().map(|table| take(&table.old().unwrap_or(table.shown()).name));
    for (table, mut rows) in tables().zip(taken.collect::<Vec<_>>()) {
        if let Some(id) = table.largest_id.get() {
            match rows.first_mut().map(Vec::as_mut_slice) {
                None => rows.push(vec![OwnedValue::Integer(id.max(0))]),
                Some([OwnedValue::Integer(counter)]) => *counter = id.max(*counter),
                // The result is unknown. No stored row is empty, so the counter is reported.
                Some(_) => rows.push(Vec::new()),
            }
        }
        replica.insert(table.shown().name.clone(), rows);
    }
    let mut statements = Vec::new();
    for (name, expected) in &replica {
        let actual = counters.rows_of(name);
        let mut add = |sql| statements.push(statement(Kind::Sequence, name, sql));
        match (&**expected, &*actual) {
            _ if *expected == actual => {}
            ([_], [row]) if let [value] = &**row => {
                let (value, name) = (literal_of(value), literal::text_in_script(name));
                add(format!(
                    "UPDATE {COUNTERS} SET seq = {value} WHERE name = {name}"
                ));
            }
            _ => counters.replacement("name", name).for_each(add),
        }
    }
    Ok(statements)
}

fn statistics_statements(
    statistics: &mut InternalTable,
    changes: &Changes<'_>,
    plan: &Plan,
) -> Result<Vec<Definition>, Error> {
    let existed = statistics.root.is_some();
    let mut changed = statistics.advance(changes)?;
    // The replica deletes the statistics of an object that it drops.
    let dropped = dropped(plan).filter(|it| !statistics.rows_of(&it.table).is_empty());
    changed.extend(dropped.map(|it| (it.table.clone(), Rows::new())));
    let mut statements = Vec::new();
    if !existed && statistics.root.is_some() {
        let create = "ANALYZE sqlite_schema".to_owned();
        statements.push(statement(Kind::Statistics, STATISTICS, create));
    }
    for name in changed.keys() {
        let replacement = statistics.replacement("tbl", name);
        statements.extend(replacement.map(|sql| statement(Kind::Statistics, name, sql)));
    }
    Ok(statements)
}

fn dropped(plan: &Plan) -> impl Iterator<Item = &Definition> {
    plan.first.iter().filter(|it| it.deed == Operation::Delete)
}

fn statement(kind: Kind, name: &str, statement: String) -> Definition {
    let table = if kind == Kind::Sequence { name } else { "" };
    Definition {
        deed: Operation::Update,
        kind,
        name: name.to_owned(),
        table: table.to_owned(),
        statement,
        text: None,
    }
}

/// The content of a table whose first column names another table.
#[derive(Debug)]
struct InternalTable {
    name: &'static str,
    root: Option<u32>,
    /// The other columns, by that name and the rowid.
    rows: BTreeMap<(String, i64), Vec<OwnedValue>>,
}

impl InternalTable {
    /// Reads the table as it is before the transaction.
    fn read(changes: &Changes<'_>, name: &'static str) -> Result<Self, Error> {
        let root = root(changes, When::Before, name);
        let mut rows = BTreeMap::new();
        for place in changes
            .rows(root, None, usize::MAX)
            .map_err(failed)?
            .deleted()
        {
            rows.extend([row(changes, When::Before, place)?]);
        }
        Ok(Self { name, root, rows })
    }

    /// Applies the transaction. Returns the previous rows of the tables whose rows it has changed.
    fn advance(&mut self, changes: &Changes<'_>) -> Result<BTreeMap<String, Rows>, Error> {
        let (old, mut previous) = (self.root, BTreeMap::new());
        if !Arc::ptr_eq(changes.schema(When::Before), changes.schema(When::After)) {
            self.root = root(changes, When::After, self.name);
        }
        let is_touched = |root| changes.touched().any(|it| it == root);
        if old == self.root && !old.is_some_and(is_touched) {
            return Ok(previous);
        }
        let rows = changes.rows(old, self.root, usize::MAX).map_err(failed)?;
        let old = rows.deleted().chain(rows.changed().map(|it| it.0));
        let new = rows.inserted().chain(rows.changed().map(|it| it.1));
        let old = old.map(|place| (When::Before, place));
        for (when, place) in old.chain(new.map(|place| (When::After, place))) {
            let (key, values) = row(changes, when, place)?;
            let entry = previous.entry(key.0.clone());
            entry.or_insert_with(|| self.rows_of(&key.0));
            match when {
                When::Before => self.rows.remove(&key),
                When::After => self.rows.insert(key, values),
            };
        }
        // VACUUM may change only the rowids.
        previous.retain(|name, rows| *rows != self.rows_of(name));
        Ok(previous)
    }

    fn rows_of(&self, table: &str) -> Rows {
        let range = (table.to_owned(), i64::MIN)..=(table.to_owned(), i64::MAX);
        self.rows.range(range).map(|(_, row)| row.clone()).collect()
    }

    /// Returns the statements that give a replica the same rows about `table`. `key` names the first column.
    fn replacement(&self, key: &str, table: &str) -> impl Iterator<Item = String> {
        let (name, text) = (self.name, literal::text_in_script(table));
        let delete = format!("DELETE FROM {name} WHERE {key} = {text}");
        let inserts = self.rows_of(table).into_iter().map(move |row| {
            let values: Vec<_> = row.iter().map(literal_of).collect();
            format!("INSERT INTO {name} VALUES({text},{})", values.join(","))
        });
        std::iter::once(delete).chain(inserts)
    }
}

fn root(changes: &Changes<'_>, when: When, name: &str) -> Option<u32> {
    let mut entries = changes.schema(when).entries().iter();
    let entry = entries.find(|entry| entry.kind == "table" && entry.name == name)?;
    u32::try_from(entry.root).ok()
}

type Row = ((String, i64), Vec<OwnedValue>);

fn row(changes: &Changes<'_>, when: When, place: RowLocation) -> Result<Row, Error> {
    let mut record = Vec::new();
    let row_id = changes.read(when, place, &mut record).map_err(failed)?;
    let values = content::values(&record).map_err(|why| Error::statement(code::CORRUPT, why))?;
    let mut values = values.into_iter().map(|value| match shown(value, false) {
        ValueRef::Null => OwnedValue::Null,
        ValueRef::Integer(integer) => OwnedValue::Integer(integer),
        ValueRef::Real(real) => OwnedValue::Real(real),
        ValueRef::Text(text) => OwnedValue::Text(text.to_owned()),
        ValueRef::Blob(blob) => OwnedValue::Blob(blob.to_vec()),
    });
    let name = match values.next() {
        Some(OwnedValue::Text(name)) => name,
        _ => String::new(),
    };
    Ok(((name, row_id), values.collect()))
}

fn literal_of(value: &OwnedValue) -> String {
    match value {
        OwnedValue::Null => "NULL".to_owned(),
        OwnedValue::Integer(integer) => integer.to_string(),
        OwnedValue::Real(real) => literal::real_in_script(*real),
        OwnedValue::Text(text) => literal::text_in_script(text),
        OwnedValue::Blob(blob) => literal::blob(blob),
    }
}
