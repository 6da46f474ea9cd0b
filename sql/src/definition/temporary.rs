//! The rows of `sqlite_temp_schema`. They get the client's text, and keep the engine's lowercase names.
//!
//! The engine never reloads its temporary schema, so a changed row of `sqlite_temp_schema` has no effect on it. An object whose
//! meaning must change is dropped and created again.

use std::sync::Arc;

use limbo_core::Connection;
use limbo_core::schema::BTreeTable;
use turso_parser::ast::Name;

use super::rows::{Row, put, temporary_rows};
use super::{Result, texts};
use crate::dialect::{self, text};

/// Stores the client's text for the object `name`, if a CREATE has added its row after the row `last`.
pub(super) fn put_new(
    connection: &Arc<Connection>,
    last: i64,
    name: &str,
    written: Option<&str>,
) -> Result {
    let new = temporary_rows(connection, last)?;
    let Some(row) = new.iter().find(|row| row.name.eq_ignore_ascii_case(name)) else {
        return Ok(());
    };
    let sql = row
        .sql
        .as_deref()
        .and_then(|engines| match (written, row.kind.as_str()) {
            (None, _) => text::of_query(name, engines),
            // The dialect has formatted it.
            (Some(_), "table") => None,
            (Some(written), "index") => texts::with_texts_of(written, engines),
            (Some(written), _) => Some(written.to_owned()),
        });
    let wanted = Row {
        sql: sql.or_else(|| row.sql.clone()),
        ..row.clone()
    };
    put(connection, row, &wanted)
}

/// The text of the temporary table that a name refers to, if it does. `database` is the name's qualifier.
pub(crate) fn table(
    connection: &Arc<Connection>,
    database: Option<&Name>,
    name: &Name,
) -> Result<Option<String>> {
    let rows = temporary_rows(connection, 0)?;
    Ok(find_table(&rows, database, name).and_then(|row| row.sql.clone()))
}

/// The session's temporary tables.
pub(crate) fn tables(connection: &Arc<Connection>) -> Result<Vec<BTreeTable>> {
    let rows = temporary_rows(connection, 0)?;
    let tables = rows.iter().filter(|row| row.kind == "table");
    let definitions = tables.filter_map(|row| dialect::definition(row.sql.as_deref()?));
    definitions
        .map(|stmt| dialect::understood_table(stmt, 0))
        .collect()
}

/// The table among `rows` that a name refers to. A temporary table hides a permanent one.
pub(super) fn find_table<'r>(
    rows: &'r [Row],
    database: Option<&Name>,
    name: &Name,
) -> Option<&'r Row> {
    let tables = rows.iter().filter(|row| {
        row.kind == "table"
            && row.name.eq_ignore_ascii_case(name.as_str())
            && database.is_none_or(|it| it.as_str().eq_ignore_ascii_case(row.database()))
    });
    tables.max_by_key(|row| row.is_temporary)
}

/// The statement that drops a temporary index, view or trigger.
pub(super) fn drop_statement(row: &Row) -> String {
    format!("DROP {} temp.{}", row.kind, text::quoted(&row.name))
}

/// The statement that creates it again with the text `sql`.
pub(super) fn create_statement(row: &Row, sql: &str) -> String {
    let kept = text::kept(sql).unwrap_or_else(|| sql.to_owned());
    match row.kind.as_str() {
        // An index is temporary if its table is.
        "index" => kept,
        _ => kept.replacen("CREATE", "CREATE TEMP", 1),
    }
}
