//! ANALYZE: `sqlite_stat1` has the names of tables and indexes as they were written.
//!
//! The engine writes them in lowercase, and replaces only the rows that it finds under those names. The names are
//! therefore converted to lowercase for the duration of the statement.
//!
//! The engine does not load new statistics in a transaction, so the session's schema gets them here.
//!
//! DROP TABLE and DROP INDEX delete the rows of their object, which the engine would keep.

use std::cell::Cell;
use std::collections::HashMap;
use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::attached::has_index;
use ferrolite_sql_runtime::context::temporary::{self};
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_runtime::transaction::Nested;
use ferrolite_sql_schema::schema_rows::{all_rows, begun, nested, text_value};
use limbo_core::schema::Schema;
use limbo_core::{Connection, LimboError, Value};
use turso_parser::ast::Stmt;

use super::Result;
use crate::scoped::Scoped;

/// The names that have uppercase letters, by their database and their lowercase form.
type Names = HashMap<(&'static str, String), String>;

thread_local! {
    /// The engine is making a connection that must not load the statistics.
    static IS_SKIPPED: Cell<bool> = const { Cell::new(false) };
}

/// Runs `connect` so that the new connection does not load the statistics, and therefore shares its schema.
pub(crate) fn skipping<T>(connect: impl FnOnce() -> T) -> T {
    let _restore = Scoped::set(&IS_SKIPPED, true);
    connect()
}

/// Fails within [`skipping`], where the engine's only statement is its query for the statistics. It ignores the error.
pub(crate) fn check_not_skipped() -> Result {
    match IS_SKIPPED.get() {
        true => Err(LimboError::Interrupt),
        false => Ok(()),
    }
}

/// Runs ANALYZE with `act`.
pub(super) fn analyze<T>(
    connection: &Arc<Connection>,
    act: impl FnOnce() -> std::result::Result<T, Error>,
) -> std::result::Result<T, Error> {
    let objects = all_rows(connection)?.into_iter();
    let names: Names = objects
        .filter(|row| row.kind != "trigger" && row.name.bytes().any(|it| it.is_ascii_uppercase()))
        .map(|row| ((row.database(), row.name.to_ascii_lowercase()), row.name))
        .collect();
    if names.is_empty() && connection.get_auto_commit() {
        return act();
    }
    begun(connection, "BEGIN IMMEDIATE", || {
        respell(connection, &names, str::to_ascii_lowercase)?;
        let done = act();
        if !connection.get_auto_commit() {
            respell(connection, &names, str::to_owned)?;
            if done.is_ok() {
                load(connection)?;
            }
        }
        done
    })
}

/// Replaces the statistics in the connection's schema with those of `sqlite_stat1`.
fn load(connection: &Arc<Connection>) -> Result {
    let schema = connection.current_schema();
    if schema.get_btree_table(MAIN, "sqlite_stat1").is_none() {
        return Ok(());
    }
    drop(schema);
    let rows = {
        let _nested = Nested::part(connection);
        // The dialect adjusts this query, like the engine's own.
        let mut query = connection.prepare("SELECT tbl, idx, stat FROM sqlite_stat1")?;
        query.run_collect_rows()?
    };
    connection.with_schema_mut(|schema| {
        schema.analyze_stats.tables.clear();
        for row in &rows {
            let [Value::Text(table), index, Value::Text(numbers)] = row.as_slice() else {
                continue;
            };
            let numbers = numbers.as_str().split_whitespace();
            let mut numbers = numbers.map_while(|it| it.parse::<u64>().ok());
            let table = schema.analyze_stats.table_stats_mut(MAIN, table.as_str());
            match index {
                Value::Text(index) => {
                    let index = table.index_stats_mut(index.as_str());
                    index.total_rows = numbers.next();
                    index.avg_rows_per_distinct_prefix = numbers.collect();
                }
                _ => table.row_count = numbers.next(),
            }
        }
    })
}

/// Replaces each of the names in the statistics with what `spell` returns for its written form.
fn respell(connection: &Arc<Connection>, names: &Names, spell: fn(&str) -> String) -> Result {
    if names.is_empty() {
        return Ok(());
    }
    let objects = all_rows(connection)?;
    let tables = objects.iter().filter(|row| row.name == "sqlite_stat1");
    for (table, column) in tables.flat_map(|table| [(table, "tbl"), (table, "idx")]) {
        let database = table.database();
        let rows = {
            let _nested = Nested::part(connection);
            let query = format!("SELECT rowid, {column} FROM {database}.sqlite_stat1");
            connection.prepare(query)?.run_collect_rows()?
        };
        let update = format!("UPDATE {database}.sqlite_stat1 SET {column} = ?1 WHERE rowid = ?2");
        for row in rows {
            if let [rowid, Value::Text(name)] = row.as_slice()
                && let Some(written) = names.get(&(database, name.as_str().to_ascii_lowercase()))
            {
                nested(
                    connection,
                    &update,
                    &[text_value(&spell(written)), rowid.clone()],
                )?;
            }
        }
    }
    Ok(())
}

/// A table or index that is dropped from a database with statistics.
#[derive(Debug)]
pub struct Dropped {
    database: &'static str,
    /// The column of `sqlite_stat1` that names it.
    column: &'static str,
    name: String,
}

impl Dropped {
    /// Returns the object that a statement drops from `schema`, if it exists and may have statistics.
    pub(super) fn of(stmt: &Stmt, schema: &Schema) -> Option<Self> {
        const STATISTICS: &str = "sqlite_stat1";
        let (column, name, exists) = match stmt {
            Stmt::DropTable { tbl_name, .. } => {
                let name = tbl_name.name.as_str();
                ("tbl", name, schema.get_btree_table(MAIN, name).is_some())
            }
            Stmt::DropIndex { idx_name, .. } => {
                let name = idx_name.name.as_str();
                ("idx", name, has_index(schema, name))
            }
            _ => return None,
        };
        let has_statistics =
            schema.has_table(MAIN, STATISTICS) && !name.eq_ignore_ascii_case(STATISTICS);
        (exists && has_statistics).then(|| Self {
            database: temporary::database_of(schema),
            column,
            name: name.to_owned(),
        })
    }

    /// Deletes its statistics. Earlier releases wrote the name in lowercase.
    pub(super) fn delete_statistics(&self, connection: &Arc<Connection>) -> Result {
        let Self {
            database,
            column,
            name,
        } = self;
        let delete =
            format!("DELETE FROM {database}.sqlite_stat1 WHERE {column} = ?1 COLLATE NOCASE");
        nested(connection, &delete, &[text_value(name)])
    }
}
