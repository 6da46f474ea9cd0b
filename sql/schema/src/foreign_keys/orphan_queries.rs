//! Queries for child rows that have no parent.

use std::collections::BTreeMap;
use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::temporary::database_of;
use ferrolite_sql_syntax::ast::visit::{Result, refuse};
use ferrolite_sql_text::literal;
use limbo_core::schema::{BTreeTable, ForeignKey, Schema};
use limbo_core::{Connection, Statement, Value};

use super::all_keys;
use super::mismatch::{self, leads_to_key};
use crate::temporary_tables::temporary_tables;

/// The most memory that the entries of a [`Census`] take.
const MAX_BYTES: usize = 32 << 20;

/// What makes two orphans the same.
#[derive(Debug, Clone, Copy)]
pub enum Identity {
    /// The row, its foreign key and its values. This holds for the duration of a statement.
    Row,
    /// Only the missing parent key, because a transaction may move the rows to another table.
    MissingKey,
}

/// The number of orphans of each [`Identity`].
///
/// A total would not show a new orphan if the same statement has removed one that dates from a time when keys were not
/// enforced.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct Census {
    counts: BTreeMap<Vec<Value>, u64>,
    bytes: usize,
}

impl Census {
    pub fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }

    /// Whether it may have omitted orphans. It then has more entries than any complete one could match.
    fn is_full(&self) -> bool {
        self.bytes > MAX_BYTES
    }

    fn add(&mut self, orphan: Vec<Value>) {
        if let Some(count) = self.counts.get_mut(&orphan) {
            *count += 1;
        } else if !self.is_full() {
            let payload = orphan.iter().map(|value| match value {
                Value::Text(text) => text.as_str().len(),
                Value::Blob(bytes) => bytes.len(),
                _ => 0,
            });
            self.bytes += size_of::<(Vec<Value>, u64)>() + size_of_val(&*orphan);
            self.bytes += payload.sum::<usize>();
            self.counts.insert(orphan, 1);
        }
    }

    /// Whether there is an orphan that did not exist before. Fails if that cannot be determined.
    pub fn exceeds(&self, before: &Self) -> Result<bool> {
        let is_new = |(orphan, count)| before.counts.get(orphan).is_none_or(|old| count > old);
        let exceeds = self.is_full() || self.counts.iter().any(is_new);
        if exceeds && before.is_full() {
            return refuse(
                "foreign keys cannot be checked, because the tables already have too many rows without a parent; \
                 delete or repair those that PRAGMA foreign_key_check lists",
            );
        }
        Ok(exceeds)
    }
}

/// Counts the orphans of the foreign keys that the predicate selects. Keys that do not refer to a valid parent key are
/// ignored.
pub fn count(
    connection: &Arc<Connection>,
    identity: Identity,
    is_asked: impl Fn(&BTreeTable, &ForeignKey) -> bool,
) -> Result<Census> {
    count_rows(&queries(connection, identity, is_asked)?, |sql| {
        connection.prepare(sql)
    })
}

/// Returns the queries for the orphans that [`count`] counts.
pub fn queries(
    connection: &Arc<Connection>,
    identity: Identity,
    is_asked: impl Fn(&BTreeTable, &ForeignKey) -> bool,
) -> Result<Vec<String>> {
    let schema = connection.current_schema();
    let mut queries: Vec<String> = all_keys(&schema)
        .filter(|(child, key)| is_asked(child, key))
        .filter_map(|(child, key)| {
            query_of(&schema, child, key, &identity.columns("main", child, key)).ok()
        })
        .collect();
    let temporary = temporary_tables(connection)?;
    for child in &temporary {
        let keys = child.foreign_keys.iter().filter(|key| is_asked(child, key));
        queries.extend(keys.filter_map(|key| {
            temporary_query(
                &temporary,
                child,
                key,
                &identity.columns("temp", child, key),
            )
            .ok()
        }));
    }
    Ok(queries)
}

impl Identity {
    /// Returns the result columns that identify an orphan.
    fn columns(self, database: &str, child: &BTreeTable, key: &ForeignKey) -> String {
        let name = |name: &str| literal::text(&format!("{database}.{}", name.to_ascii_lowercase()));
        let mut columns = vec![match self {
            Self::Row => format!(
                "{}, {}, {}",
                name(&child.name),
                key.decl_order,
                rowid(child)
            ),
            Self::MissingKey => name(&key.parent_table),
        }];
        let values = key.child_columns.iter();
        columns.extend(values.map(|it| format!("child.{}", literal::identifier(it))));
        columns.join(", ")
    }
}

/// Counts the rows of all queries.
pub(super) fn count_rows(
    queries: &[String],
    prepare: impl Fn(&str) -> Result<Statement>,
) -> Result<Census> {
    let mut census = Census::default();
    for orphans in queries {
        prepare(orphans)?.run_with_row_callback(|row| {
            census.add(row.get_values().cloned().collect());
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
