//! The text of internal triggers, which exist only in the engine's in-memory schema.

use ferrolite_sql_functions::foreign_keys::ENFORCED;
use ferrolite_sql_syntax::ast::tables::rowid_name;
use ferrolite_sql_syntax::ast::visit::{Result, refuse};
use ferrolite_sql_text::literal::identifier;
use limbo_core::schema::{BTreeTable, Trigger};
use limbo_core::{Dialect as _, LimboError, SqliteDialect};
use turso_parser::ast::Cmd;

use super::ResolvedKey;
use super::parent_affinity::{PREFIX, trigger_of};

/// Returns the name of one of a key's triggers.
pub(super) fn name(key: &ResolvedKey, what: &str) -> String {
    let (child, number) = (&key.child_table.name, key.fk.decl_order);
    format!("{PREFIX}{child}_{number}_{what}")
}

/// Joins what `write` returns for the quoted names of each child column and its parent column.
pub(super) fn list(
    key: &ResolvedKey,
    between: &str,
    write: impl Fn(&str, &str) -> String,
) -> String {
    let pairs = key.fk.child_columns.iter().zip(key.parent_cols.iter());
    let parts = pairs.map(|(child, parent)| write(&identifier(child), &identifier(parent)));
    parts.collect::<Vec<_>>().join(between)
}

/// Returns the name by which a statement refers to the rowid of a table.
pub(super) fn rowid(table: &BTreeTable) -> Result<String> {
    let alias = table
        .get_rowid_alias_column()
        .and_then(|(_, it)| it.name.as_deref());
    match rowid_name(table)
        .map(str::to_owned)
        .or(alias.map(identifier))
    {
        Some(name) => Ok(name),
        None => refuse(format!(
            "the foreign keys of {} need its rowid, which the columns rowid, oid and _rowid_ hide; rename one of them",
            table.name
        )),
    }
}

/// Returns the event of an assignment to the parent key.
pub(super) fn update_of_parent(key: &ResolvedKey) -> String {
    let columns = list(key, ", ", |_, parent| parent.to_owned());
    // In UPDATE OF, both the engine and SQLite distinguish `rowid` from its alias.
    format!("UPDATE OF {columns}, rowid, oid, _rowid_")
}

/// Returns the condition that an UPDATE changes the parent key.
pub(super) fn parent_changes(key: &ResolvedKey) -> String {
    list(key, " OR ", |_, it| format!("OLD.{it} IS NOT NEW.{it}"))
}

/// Builds a trigger that runs only while foreign keys are enforced.
pub(super) fn enforcing(
    name: &str,
    event: &str,
    table: &str,
    when: &str,
    command: &str,
) -> Result<Trigger> {
    let when = format!("{ENFORCED}() AND {when}");
    trigger(name, event, table, &when, command)
}

pub(super) fn trigger(
    name: &str,
    event: &str,
    table: &str,
    when: &str,
    command: &str,
) -> Result<Trigger> {
    let [quoted, table] = [name, table].map(identifier);
    let sql =
        format!("CREATE TRIGGER {quoted} {event} ON {table} WHEN {when} BEGIN {command}; END");
    match SqliteDialect.parse(&sql)?.0 {
        Some(Cmd::Stmt(stmt)) => trigger_of(name, stmt, sql),
        _ => Err(LimboError::InternalError(format!("no trigger: {sql}"))),
    }
}
