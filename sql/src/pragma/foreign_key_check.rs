//! `PRAGMA foreign_key_check`: finds orphans, the rows whose parent is missing.
//!
//! Each foreign key is checked by one query, which the engine runs when its rows are requested:
//!
//! ```sql
//! SELECT rowid FROM child WHERE key IS NOT NULL AND NOT EXISTS (SELECT 1 FROM parent WHERE parent.id = child.key)
//! ```

use std::sync::Arc;

use ferrolite_sql_text::literal;
use limbo_core::schema::{BTreeTable, ForeignKey, Schema};
use limbo_core::{Connection, LimboError, NamespaceId, Statement, StepResult, Value};

use super::names::{Kind, Names, References};
use super::schema_functions::{Arguments, Rows};
use crate::ddl::temporary_tables;
use crate::dialect::{database_of, has_rowid, leads_to_key};
use crate::transaction::Nested;

const MAIN: NamespaceId = NamespaceId::ROOT;

type Result<T> = std::result::Result<T, LimboError>;

/// Returns the orphans of all tables, or of the requested one.
pub(super) fn find(connection: &Arc<Connection>, requested: &Arguments) -> Result<Orphans> {
    let queries = match of_temporary(connection, requested)? {
        Some(queries) => queries,
        None => of_main(connection, requested)?,
    };
    Ok(Orphans {
        connection: Arc::clone(connection),
        queries: queries.into_iter(),
        running: None,
    })
}

/// Returns the foreign keys of a table with their numbers. SQLite numbers them from the last one.
fn numbered(child: &BTreeTable) -> impl Iterator<Item = (&Arc<ForeignKey>, u32)> {
    let mut keys: Vec<_> = child.foreign_keys.iter().collect();
    keys.sort_by_key(|key| std::cmp::Reverse(key.decl_order));
    keys.into_iter().zip(0..)
}

/// Returns the queries for the temporary schema, if that schema or one of its tables is requested.
fn of_temporary(connection: &Arc<Connection>, requested: &Arguments) -> Result<Option<Vec<Query>>> {
    let is_named = match &requested.schema {
        Some(schema) if schema.eq_ignore_ascii_case("temp") => true,
        None if requested.about.is_some() => false,
        _ => return Ok(None),
    };
    let tables = {
        let _nested = Nested::part(connection);
        temporary_tables(connection)?
    };
    let is_asked = |table: &&BTreeTable| {
        let name = requested.about.as_ref();
        name.is_none_or(|name| name.eq_ignore_ascii_case(&table.name))
    };
    let children: Vec<&BTreeTable> = tables.iter().filter(is_asked).collect();
    if !is_named && children.is_empty() {
        return Ok(None);
    }
    let mut queries = Vec::new();
    for child in children {
        for (key, number) in numbered(child) {
            queries.push(Query {
                sql: temporary_orphans(&tables, child, key)?,
                reports_rowid: has_rowid(child),
                child: child.name.clone(),
                parent: key.parent_table.clone(),
                number: number.into(),
            });
        }
    }
    Ok(Some(queries))
}

fn of_main(connection: &Arc<Connection>, requested: &Arguments) -> Result<Vec<Query>> {
    let schema = connection.current_schema();
    let is_main = |schema: &String| schema.eq_ignore_ascii_case("main");
    let mut children = Vec::new();
    if requested.schema.as_ref().is_none_or(is_main) {
        match &requested.about {
            Some(name) => match schema.get_table(MAIN, name) {
                Some(table) => children.extend(table.btree()),
                None => return Err(LimboError::ParseError(format!("no such table: {name}"))),
            },
            None => {
                let tables = schema.tables(MAIN).filter_map(|table| table.btree());
                children.extend(tables.filter(|table| !table.foreign_keys.is_empty()));
                children.sort_by(|a, b| a.name.cmp(&b.name));
            }
        }
    }
    let names = Names::of(Kind::Table, "main", connection)?;
    let mut queries = Vec::new();
    for child in children {
        let references = References::of("main", &child.name, connection)?;
        for (key, number) in numbered(&child) {
            let written = references.get(number as usize);
            queries.push(Query {
                sql: orphans_of(&schema, &child, key)?,
                reports_rowid: has_rowid(&child),
                child: names.get(&child.name).unwrap_or(&child.name).to_owned(),
                parent: written.map_or(&key.parent_table, |key| &key.table).clone(),
                number: number.into(),
            });
        }
    }
    Ok(queries)
}

/// Counts the orphans of the foreign keys that the predicate selects. Keys that do not refer to a valid parent key are
/// ignored.
pub(crate) fn count(
    connection: &Arc<Connection>,
    is_asked: impl Fn(&BTreeTable, &ForeignKey) -> bool,
) -> Result<i64> {
    let schema = connection.current_schema();
    let mut queries = Vec::new();
    for child in schema.tables(MAIN).filter_map(|table| table.btree()) {
        let keys = child
            .foreign_keys
            .iter()
            .filter(|key| is_asked(&child, key));
        queries.extend(keys.filter_map(|key| orphans_of(&schema, &child, key).ok()));
    }
    let temporary = temporary_tables(connection)?;
    for child in &temporary {
        let keys = child.foreign_keys.iter().filter(|key| is_asked(child, key));
        queries.extend(keys.filter_map(|key| temporary_orphans(&temporary, child, key).ok()));
    }
    let mut count = 0;
    for orphans in queries {
        let counted = format!("SELECT count(*) FROM ({orphans})");
        let rows = connection.prepare(counted)?.run_collect_rows()?;
        let number = rows.first().and_then(|row| row.first()?.as_int());
        count += number.unwrap_or_default();
    }
    Ok(count)
}

/// Returns the query for the orphans of a foreign key.
pub(crate) fn orphans_of(schema: &Schema, child: &BTreeTable, key: &ForeignKey) -> Result<String> {
    match schema.get_btree_table(key.parent_namespace, &key.parent_table) {
        Some(parent) if !leads_to_key(schema, &parent, key) => Err(mismatch(child, &parent)),
        parent => query(database_of(schema), child, key, parent.as_deref()),
    }
}

/// The same for one of the temporary `tables`.
fn temporary_orphans(
    tables: &[BTreeTable],
    child: &BTreeTable,
    key: &ForeignKey,
) -> Result<String> {
    let parent = tables
        .iter()
        .find(|table| table.name.eq_ignore_ascii_case(&key.parent_table));
    query("temp", child, key, parent)
}

fn mismatch(child: &BTreeTable, parent: &BTreeTable) -> LimboError {
    LimboError::ForeignKeyConstraint(format!(
        "foreign key mismatch - \"{}\" referencing \"{}\"",
        child.name, parent.name
    ))
}

fn query(
    database: &str,
    child: &BTreeTable,
    key: &ForeignKey,
    parent: Option<&BTreeTable>,
) -> Result<String> {
    let rowid = if child.has_rowid { "rowid" } else { "NULL" };
    let name = literal::identifier(&child.name);
    let own = |column: &String| format!("child.{}", literal::identifier(column));
    let given = key.child_columns.iter();
    let given: Vec<String> = given
        .map(|column| format!("{} IS NOT NULL", own(column)))
        .collect();
    let mut sql = format!(
        "SELECT {rowid} FROM {database}.{name} AS child WHERE {}",
        given.join(" AND ")
    );
    let Some(parent) = parent else {
        return Ok(sql);
    };
    let columns: Vec<&str> = if key.parent_columns.is_empty() {
        let primary = parent.primary_key_columns.iter();
        primary.map(|(column, _)| column.as_str()).collect()
    } else {
        key.parent_columns.iter().map(String::as_str).collect()
    };
    if columns.len() != key.child_columns.len() {
        return Err(mismatch(child, parent));
    }
    let pairs = columns.iter().zip(key.child_columns.iter());
    // A function result has no affinity, so only the parent's affinity applies.
    let same: Vec<String> = pairs
        .map(|(column, child)| {
            format!(
                "parent.{} = ifnull({}, NULL)",
                literal::identifier(column),
                own(child)
            )
        })
        .collect();
    sql.push_str(&format!(
        " AND NOT EXISTS (SELECT 1 FROM {database}.{} AS parent WHERE {})",
        literal::identifier(&parent.name),
        same.join(" AND ")
    ));
    Ok(sql)
}

struct Query {
    sql: String,
    reports_rowid: bool,
    child: String,
    parent: String,
    number: i64,
}

/// A cursor over orphans.
pub(super) struct Orphans {
    connection: Arc<Connection>,
    queries: std::vec::IntoIter<Query>,
    running: Option<(Statement, Query)>,
}

impl Rows for Orphans {
    fn next(&mut self) -> Result<Option<Vec<Value>>> {
        loop {
            if self.running.is_none() {
                let Some(query) = self.queries.next() else {
                    return Ok(None);
                };
                let statement = self.connection.prepare_internal(&query.sql)?;
                self.running = Some((statement, query));
            }
            let Some((statement, query)) = &mut self.running else {
                continue;
            };
            match statement.step()? {
                StepResult::Row => {
                    let row = statement.row().filter(|_| query.reports_rowid);
                    let rowid = row.map(|row| row.get_value(0).clone());
                    return Ok(Some(vec![
                        Value::from_text(query.child.clone()),
                        rowid.unwrap_or(Value::Null),
                        Value::from_text(query.parent.clone()),
                        Value::from_i64(query.number),
                    ]));
                }
                StepResult::Done => self.running = None,
                StepResult::Interrupt => return Err(LimboError::Interrupt),
                StepResult::Busy => return Err(LimboError::Busy),
                StepResult::IO | StepResult::Yield | StepResult::Sleep { .. } => {
                    statement._io().step()?;
                }
            }
        }
    }
}
