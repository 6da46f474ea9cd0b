//! Queries for child rows that have no parent.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::temporary::database_of;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_text::literal;
use limbo_core::schema::{BTreeTable, ForeignKey, Schema};
use limbo_core::{Connection, Statement, Value};

use super::all_keys;
use super::mismatch::{self, leads_to_key};
use crate::temporary_tables::temporary_tables;

/// The number of counters in a [`Census`], which bounds its memory.
const COUNTERS: u64 = 1 << 18;

/// The numbers of orphans, by a hash of the parent key that they lack.
///
/// A total would not show a new orphan if the same statement has removed one that dates from a time when keys were not
/// enforced.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Census(BTreeMap<u64, u64>);

impl Census {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether there is an orphan that did not exist before.
    pub fn exceeds(&self, before: &Self) -> bool {
        let mut counts = self.0.iter();
        counts.any(|(key, count)| before.0.get(key).is_none_or(|old| count > old))
    }
}

/// Counts the orphans of the foreign keys that the predicate selects. Keys that do not refer to a valid parent key are
/// ignored.
pub fn count(
    connection: &Arc<Connection>,
    is_asked: impl Fn(&BTreeTable, &ForeignKey) -> bool,
) -> Result<Census> {
    count_rows(&queries(connection, is_asked)?, |sql| {
        connection.prepare(sql)
    })
}

/// Returns the queries for the orphans that [`count`] counts.
pub fn queries(
    connection: &Arc<Connection>,
    is_asked: impl Fn(&BTreeTable, &ForeignKey) -> bool,
) -> Result<Vec<String>> {
    let schema = connection.current_schema();
    let mut queries: Vec<String> = all_keys(&schema)
        .filter(|(child, key)| is_asked(child, key))
        .filter_map(|(child, key)| query_of(&schema, child, key, &missing_key(key)).ok())
        .collect();
    let temporary = temporary_tables(connection)?;
    for child in &temporary {
        let keys = child.foreign_keys.iter().filter(|key| is_asked(child, key));
        queries.extend(
            keys.filter_map(|key| temporary_query(&temporary, child, key, &missing_key(key)).ok()),
        );
    }
    Ok(queries)
}

/// Returns the result columns that identify the parent key of a child.
fn missing_key(key: &ForeignKey) -> String {
    let parent = literal::text(&key.parent_table.to_ascii_lowercase());
    let columns = key
        .child_columns
        .iter()
        .map(|it| format!("child.{}", literal::identifier(it)));
    [parent]
        .into_iter()
        .chain(columns)
        .collect::<Vec<_>>()
        .join(", ")
}

/// Counts the rows of all queries.
pub(super) fn count_rows(
    queries: &[String],
    prepare: impl Fn(&str) -> Result<Statement>,
) -> Result<Census> {
    let mut census = Census::default();
    for orphans in queries {
        prepare(orphans)?.run_with_row_callback(|row| {
            let mut hasher = DefaultHasher::new();
            for value in row.get_values() {
                match value {
                    Value::Blob(bytes) => bytes.hash(&mut hasher),
                    other => other.to_string().hash(&mut hasher),
                }
            }
            *census.0.entry(hasher.finish() % COUNTERS).or_default() += 1;
            Ok(())
        })?;
    }
    Ok(census)
}

fn rowid(child: &BTreeTable) -> String {
    let rowid = super::trigger_text::rowid(child)
        .ok()
        .filter(|_| child.has_rowid);
    rowid.unwrap_or_else(|| "NULL".to_owned())
}

/// Returns the query for the rowids of the orphans of a foreign key.
pub fn orphans_of(schema: &Schema, child: &BTreeTable, key: &ForeignKey) -> Result<String> {
    query_of(schema, child, key, &rowid(child))
}

fn query_of(schema: &Schema, child: &BTreeTable, key: &ForeignKey, shown: &str) -> Result<String> {
    let mismatch = |parent: &str| Err(mismatch::error(&child.name, parent));
    match schema.get_btree_table(key.parent_namespace, &key.parent_table) {
        Some(parent) if !leads_to_key(schema, &parent, key) => mismatch(&parent.name),
        None if schema.get_view(MAIN, &key.parent_table).is_some() => mismatch(&key.parent_table),
        parent => query(database_of(schema), child, key, parent.as_deref(), shown),
    }
}

/// Like [`orphans_of`], for one of the temporary `tables`.
pub fn temporary_orphans(
    tables: &[BTreeTable],
    child: &BTreeTable,
    key: &ForeignKey,
) -> Result<String> {
    temporary_query(tables, child, key, &rowid(child))
}

fn temporary_query(
    tables: &[BTreeTable],
    child: &BTreeTable,
    key: &ForeignKey,
    shown: &str,
) -> Result<String> {
    let parent = tables
        .iter()
        .find(|table| table.name.eq_ignore_ascii_case(&key.parent_table));
    query("temp", child, key, parent, shown)
}

fn query(
    database: &str,
    child: &BTreeTable,
    key: &ForeignKey,
    parent: Option<&BTreeTable>,
    shown: &str,
) -> Result<String> {
    let name = literal::identifier(&child.name);
    let own = |column: &String| format!("child.{}", literal::identifier(column));
    let given = key.child_columns.iter();
    let given: Vec<String> = given
        .map(|column| format!("{} IS NOT NULL", own(column)))
        .collect();
    let mut sql = format!(
        "SELECT {shown} FROM {database}.{name} AS child WHERE {}",
        given.join(" AND ")
    );
    let Some(parent) = parent else {
        return Ok(sql);
    };
    let columns = mismatch::columns(parent, key);
    if columns.len() != key.child_columns.len() {
        return Err(mismatch::error(&child.name, &parent.name));
    }
    let pairs = columns.iter().zip(key.child_columns.iter());
    // A function result has no affinity, so only the parent's affinity applies.
    let same = pairs.map(|(column, child)| {
        let column = literal::identifier(column);
        format!("parent.{column} = ifnull({}, NULL)", own(child))
    });
    sql.push_str(&format!(
        " AND NOT EXISTS (SELECT 1 FROM {database}.{} AS parent WHERE {})",
        literal::identifier(&parent.name),
        same.collect::<Vec<_>>().join(" AND ")
    ));
    Ok(sql)
}
