//! Tables that were made WITHOUT ROWID in fact become ordinary ones, which [behave](crate::dialect) like those.
//!
//! Releases up to 0.1 kept the rows of such a table by their key, as SQLite does. The engine can insert into it and read it, and no
//! more. So when a database is opened to be written, each of these tables is made anew, with its rows and its triggers, before anybody
//! uses it. That is one transaction like any other: nodes of those releases take it, and can go on with what it leaves.
//!
//! Where it does not succeed, because there is no room for instance, all stays as it was, and the next opening tries again.

use std::sync::Arc;

use ferrolite_sql_text::literal;
use ferrolite_wal::view::TakenTransaction;
use limbo_core::schema::BTreeTable;
use limbo_core::{Connection, NamespaceId};

use super::{Session, Step};
use crate::database::Database;
use crate::ddl::name_case;
use crate::dialect;
use crate::engine::write_lock::WriteLock;
use crate::error::Error;
use crate::schema::sqlite_sequence;
use crate::value::ValueRef;

/// What the table is called until the old one is gone.
const INTERIM_NAME: &str = "ferrolite_rebuilt";

impl Database {
    /// Has a database that has just been opened become one with which the engine can do everything: it gives up its
    /// [pointer map](Self::give_up_pointer_map) and tables of the engine's own, [names](crate#names) become those that were
    /// written, and its tables WITHOUT ROWID are made anew. What has to be replicated for that is returned, in this order, with the write lock that nobody else may have before it is on its way.
    ///
    /// # Errors
    /// When it cannot be read, or what the engine says. The database is not to be used then.
    pub fn migrate(self: &Arc<Self>) -> Result<Option<(WriteLock, Vec<TakenTransaction>)>, Error> {
        let (lock, mut transactions) = match self.remove_pointer_map()? {
            Some((lock, transaction)) => (Some(lock), vec![transaction]),
            None => (None, Vec::new()),
        };
        if self.engine().is_err() {
            return Ok(None);
        }
        let mut session = self.connect()?;
        let tables = native_without_rowid(session.connection());
        let has_counters = sqlite_sequence::has_counters(session.connection());
        let has_names = !self.has_small_names() && name_case::are_lowercase(session.connection())?;
        if tables.is_empty() && !has_counters && !has_names {
            return Ok(lock.map(|lock| (lock, transactions)));
        }
        session.take_write_lock(
            lock.or_else(|| self.write_queue().try_take())
                .ok_or(Error::Busy)?,
        );
        if has_names {
            match name_case::restore_case(session.connection()) {
                Ok(()) => transactions.extend(self.view().take()),
                Err(error) => log::warn!(
                    database = self.name(), error:%;
                    "names in the schema could not be written as they were given"
                ),
            }
        }
        if has_counters {
            match sqlite_sequence::give_up_counters(session.connection()) {
                Ok(()) => transactions.extend(self.view().take()),
                Err(error) => log::warn!(
                    database = self.name(), error:%;
                    "tables that the engine has made for AUTOINCREMENT could not be dropped"
                ),
            }
        }
        if tables.is_empty() {
            return Ok(session
                .hand_over_write_lock()
                .map(|lock| (lock, transactions)));
        }
        match rebuild(&session, &tables) {
            Ok(()) => {
                transactions.extend(self.view().take());
                log::info!(
                    database = self.name(), tables = tables.len();
                    "tables WITHOUT ROWID were made anew, and can be used like others"
                );
            }
            Err(Error::Closed) => return Err(Error::Closed),
            Err(error) => log::warn!(
                database = self.name(), error:%;
                "tables WITHOUT ROWID could not be made anew: rows can be added to them, but not changed"
            ),
        }
        Ok(session
            .hand_over_write_lock()
            .map(|lock| (lock, transactions)))
    }
}

/// The tables whose rows are kept by their key.
fn native_without_rowid(connection: &Connection) -> Vec<Arc<BTreeTable>> {
    let schema = connection.current_schema();
    let names = schema.table_names(NamespaceId::ROOT);
    let tables = names.filter_map(|name| schema.get_btree_table(NamespaceId::ROOT, name));
    tables.filter(|table| !table.has_rowid).collect()
}

fn rebuild(session: &Session, tables: &[Arc<BTreeTable>]) -> Result<(), Error> {
    // It does not concern the rows of other tables that one of these is gone for a moment.
    session.connection().set_foreign_keys_enabled(false);
    run(session, "BEGIN IMMEDIATE")?;
    let mut tables = tables.iter();
    let rebuilt = tables.try_for_each(|table| rebuild_one(session, table));
    if rebuilt.is_err() {
        run(session, "ROLLBACK")?;
        return rebuilt;
    }
    run(session, "COMMIT").map(drop)
}

fn rebuild_one(session: &Session, table: &BTreeTable) -> Result<(), Error> {
    let old = literal::identifier(&table.name);
    let name_literal = literal::text(&table.name);
    let written = run(
        session,
        &format!(
            "SELECT name, sql FROM sqlite_schema WHERE type = 'table' AND lower(name) = {name_literal}"
        ),
    )?;
    let (name, text) = written.into_iter().next().unwrap_or_default();
    // No trigger may name a table that is not there while another takes its name.
    let triggers = run(
        session,
        &format!(
            "SELECT name, sql FROM sqlite_schema WHERE type = 'trigger' AND instr(lower(sql), {name_literal})"
        ),
    )?;
    for (trigger, _) in &triggers {
        run(
            session,
            &format!("DROP TRIGGER {}", literal::identifier(trigger)),
        )?;
    }
    let columns = table.columns().iter();
    let columns = columns.filter(|column| !column.is_generated());
    let columns: Vec<String> = columns
        .filter_map(|column| column.name.as_deref().map(literal::identifier))
        .collect();
    let columns = columns.join(", ");
    for sql in [
        &dialect::kept_table(&text, Some(INTERIM_NAME))?,
        &format!("INSERT INTO {INTERIM_NAME} ({columns}) SELECT {columns} FROM {old}"),
        &format!("DROP TABLE {old}"),
        &format!(
            "ALTER TABLE {INTERIM_NAME} RENAME TO {}",
            literal::identifier(&name)
        ),
    ] {
        run(session, sql)?;
    }
    for (_, trigger) in &triggers {
        run(session, trigger)?;
    }
    Ok(())
}

/// Runs a statement. Of its rows the first two values are returned, which are texts.
fn run(session: &Session, sql: &str) -> Result<Vec<(String, String)>, Error> {
    let mut rows = Vec::new();
    let Some(mut statement) = session.prepare(sql)? else {
        return Ok(rows);
    };
    while session.step(&mut statement)? == Step::Row {
        let mut row = statement.row().map(|value| match value {
            ValueRef::Text(text) => text.to_owned(),
            _ => String::new(),
        });
        rows.push((
            row.next().unwrap_or_default(),
            row.next().unwrap_or_default(),
        ));
    }
    Ok(rows)
}

#[cfg(test)]
mod tests;
