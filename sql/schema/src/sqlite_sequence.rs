//! `sqlite_sequence`: an AUTOINCREMENT counter has the name of its table as it was written.
//!
//! Applications look up a counter by its table's name, and so does SQLite when it opens the file. The engine finds a
//! counter in any letter case, but writes the name of a new one in lower case. After an INSERT into a table with
//! upper-case letters in its name, the counter's name is therefore checked. The check is repeated only if a client has
//! changed counters directly, or has rolled back the creation of one.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_text::literal;
use limbo_core::schema::{Schema, Sequence, autoincrement_sequence_name};
use limbo_core::{Connection, LimboError};

use super::schema_rows::{begun, bound, nested, text_value};

/// The name prefix of the engine's own counter tables, which duplicate `sqlite_sequence`.
const ENGINE_COUNTER_PREFIX: &str = "__turso_internal_seq___turso_internal_autoincrement_";

/// The counter of a table that a statement inserts into.
#[derive(Debug)]
pub struct Counter {
    pub database: &'static str,
    /// The table's name as it was written.
    pub(crate) table: String,
    /// The value of [`Changes`] when the name was last known to be correct.
    pub(crate) seen: Option<u64>,
}

/// Counts the events after which the counters of a database may differ from what an INSERT has left.
#[derive(Debug, Default)]
pub struct Changes(AtomicU64);

impl Changes {
    pub fn note(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

impl Counter {
    /// Corrects the name of the counter, which must exist.
    pub fn name(&mut self, connection: &Arc<Connection>, changes: &Changes) -> Result<(), Error> {
        let now = Some(changes.0.load(Ordering::Relaxed));
        if self.seen == now {
            return Ok(());
        }
        let (database, name) = (self.database, [text_value(&self.table)]);
        let select = format!("SELECT 1 FROM {database}.sqlite_sequence WHERE name = ?1");
        let found = bound(connection, &select, &name)?.run_collect_rows()?;
        if found.is_empty() {
            let rename = format!(
                "UPDATE {database}.sqlite_sequence SET name = ?1 WHERE name = ?1 COLLATE NOCASE"
            );
            begun(connection, "BEGIN IMMEDIATE", || {
                Ok(nested(connection, &rename, &name)?)
            })?;
        }
        self.seen = now;
        Ok(())
    }
}

/// Makes the engine remember the name of an AUTOINCREMENT table as it was written; see the
/// [module documentation](self).
pub fn name_counter(connection: &Arc<Connection>, table: &str) -> Result<(), LimboError> {
    let name = autoincrement_sequence_name(table);
    let has_one = connection.current_schema().has_sequence(MAIN, &name);
    if has_one && table.contains(|c: char| c.is_ascii_uppercase()) {
        let sequence = Sequence::new(name, Some(1), Some(1), None, None, false)?;
        connection.with_schema_mut(|schema| schema.add_sequence(MAIN, sequence))?;
    }
    Ok(())
}

/// Runs [`drop_counters`] in a transaction, for a database in which the engine has created such tables.
pub fn drop_engine_counters(connection: &Arc<Connection>) -> Result<(), Error> {
    begun(connection, "BEGIN IMMEDIATE", || {
        Ok(drop_counters(connection)?)
    })
}

/// Drops the engine's own counter tables. Nothing reads them: the counters are in `sqlite_sequence`.
pub fn drop_counters(connection: &Arc<Connection>) -> Result<(), LimboError> {
    let schema = connection.current_schema();
    let names: Vec<String> = counters(&schema).map(literal::identifier).collect();
    drop(schema);
    names
        .iter()
        .try_for_each(|name| nested(connection, &format!("DROP TABLE {name}"), &[]))
}

/// Whether there are such tables.
pub fn has_counters(connection: &Arc<Connection>) -> bool {
    counters(&connection.current_schema()).next().is_some()
}

fn counters(schema: &Schema) -> impl Iterator<Item = &str> {
    schema
        .table_names(MAIN)
        .filter(|name| name.starts_with(ENGINE_COUNTER_PREFIX))
}
