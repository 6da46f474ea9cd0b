//! Queries for child rows that have no parent.

use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::temporary::database_of;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_text::literal;
use limbo_core::schema::{BTreeTable, ForeignKey, Schema};
use limbo_core::{Connection, Statement};

use super::all_keys;
use super::mismatch::{self, leads_to_key};
use crate::temporary_tables::temporary_tables;

/// Counts the orphans of the foreign keys that the predicate selects. Keys that do not refer to a valid parent key are
/// ignored.
pub fn count(
    connection: &Arc<Connection>,
    is_asked: impl Fn(&BTreeTable, &ForeignKey) -> bool,
) -> Result<i64> {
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
        .filter_map(|(child, key)| orphans_of(&schema, child, key).ok())
        .collect();
    let temporary = temporary_tables(connection)?;
    for child in &temporary {
        let keys = child.foreign_keys.iter().filter(|key| is_asked(child, key));
        queries.extend(keys.filter_map(|key| temporary_orphans(&temporary, child, key).ok()));
    }
    Ok(queries)
}

/// Counts the rows of all queries.
pub(super) fn count_rows(
    queries: &[String],
    prepare: impl Fn(&str) -> Result<Statement>,
) -> Result<i64> {
    let mut count = 0;
    for orphans in queries {
        let counted = format!("SELECT count(*) FROM ({orphans})");
        let rows = prepare(&counted)?.run_collect_rows()?;
        let number = rows.first().and_then(|row| row.first()?.as_int());
        count += number.unwrap_or_default();
    }
    Ok(count)
}

/// Returns the query for the orphans of a foreign key.
pub fn orphans_of(schema: &Schema, child: &BTreeTable, key: &ForeignKey) -> Result<String> {
    let mismatch = |parent: &str| Err(mismatch::error(&child.name, parent));
    match schema.get_btree_table(key.parent_namespace, &key.parent_table) {
        Some(parent) if !leads_to_key(schema, &parent, key) => mismatch(&parent.name),
        None if schema.get_view(MAIN, &key.parent_table).is_some() => mismatch(&key.parent_table),
        parent => query(database_of(schema), child, key, parent.as_deref()),
    }
}

/// The same for one of the temporary `tables`.
pub fn temporary_orphans(
    tables: &[BTreeTable],
    child: &BTreeTable,
    key: &ForeignKey,
) -> Result<String> {
    let parent = tables
        .iter()
        .find(|table| table.name.eq_ignore_ascii_case(&key.parent_table));
    query("temp", child, key, parent)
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
