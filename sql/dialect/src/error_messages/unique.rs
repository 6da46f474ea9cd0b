//! SQLite's codes and messages for constraint violations.
//!
//! The engine treats a primary key as an ordinary unique constraint, writes several columns as `t.(a, b)`, and reports
//! table names in lower case. SQLite has a separate code for the primary key, writes `T.a, T.b`, and reports names as
//! they were written. Clients compare both the code and the message. The engine's message names the columns, and the
//! rest comes from the schema.

use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_schema::without_rowid::is_automatic;
use ferrolite_sql_syntax::parser::schema_text;
use ferrolite_sql_text::literal;
use limbo_core::{Connection, Value};

const START: &str = "UNIQUE constraint failed: ";

/// Returns the error as SQLite reports it.
pub fn refine(connection: &Arc<Connection>, error: Error) -> Error {
    let Error::Statement { code, message } = &error else {
        return error;
    };
    let refined = match *code {
        code::CONSTRAINT_UNIQUE => message
            .strip_prefix(START)
            .and_then(|it| unique(connection, it)),
        // The message ends with the column.
        code::CONSTRAINT_NOTNULL => one_column(connection, *code, message, ": "),
        code::CONSTRAINT_DATATYPE => one_column(connection, *code, message, " column "),
        _ => None,
    };
    refined.unwrap_or(error)
}

fn one_column(
    connection: &Arc<Connection>,
    code: u32,
    message: &str,
    before: &str,
) -> Option<Error> {
    let (what, name) = message.split_once(before)?;
    let (table, column) = name.split_once('.')?;
    let table = written(connection, table)?;
    Some(Error::Statement {
        code,
        message: format!("{what}{before}{table}.{column}"),
    })
}

fn unique(connection: &Arc<Connection>, list: &str) -> Option<Error> {
    if let Some(index) = index_of_expressions(connection, list) {
        let index = written(connection, &index).unwrap_or(index);
        let message = format!("{START}index '{index}'");
        return Some(Error::statement(code::CONSTRAINT_UNIQUE, message));
    }
    let (table, columns) = named(list)?;
    let known = connection.current_schema().get_btree_table(MAIN, table);
    let known_name = |column: &str| {
        let (_, found) = known.as_ref()?.get_column(column)?;
        found.name.clone()
    };
    let columns = columns.into_iter();
    let mut columns: Vec<String> = columns
        .map(|column| known_name(column).unwrap_or_else(|| column.to_owned()))
        .collect();
    let name = written(connection, table).unwrap_or_else(|| table.to_owned());
    let listed: Vec<String> = columns
        .iter()
        .map(|column| format!("{name}.{column}"))
        .collect();
    let message = format!("{START}{}", listed.join(", "));
    let mut key = primary_key(connection, table).unwrap_or_default();
    columns.sort_unstable();
    key.sort_unstable();
    let is_key = !key.is_empty() && key == columns;
    let code = if is_key {
        code::CONSTRAINT_PRIMARYKEY
    } else if columns == ["rowid"] && known_name("rowid").is_none() {
        code::CONSTRAINT_ROWID
    } else {
        code::CONSTRAINT_UNIQUE
    };
    Some(Error::Statement { code, message })
}

/// Returns the name of a table or an index as it was written.
pub(crate) fn written(connection: &Arc<Connection>, name: &str) -> Option<String> {
    let sql = format!(
        "SELECT name, sql FROM main.sqlite_schema WHERE name = {} COLLATE NOCASE",
        literal::text(name)
    );
    let rows = connection.prepare(sql).ok()?.run_collect_rows().ok()?;
    let [Value::Text(name), sql] = rows.first()?.as_slice() else {
        return None;
    };
    // Older releases stored names in lower case.
    let in_text = sql.to_text().and_then(schema_text::name);
    Some(in_text.unwrap_or_else(|| name.as_str().to_owned()))
}

/// Returns the index that the engine identifies by its expressions.
fn index_of_expressions(connection: &Connection, list: &str) -> Option<String> {
    let schema = connection.current_schema();
    let mut indexes = schema
        .indexes(MAIN)
        // That of a constraint has only columns, even if they are generated.
        .filter(|index| !is_automatic(index))
        .filter(|index| index.unique && index.columns.iter().any(|column| column.expr.is_some()));
    let found = indexes.find(|index| {
        let names = index.columns.iter().map(|column| column.name.as_str());
        let names = names.collect::<Vec<_>>().join(", ");
        let table = &index.table_name;
        list == format!("{table}.{names}") || list == format!("{table}.({names})")
    });
    found.map(|index| index.name.clone())
}

/// Parses the table and the columns from a list in either form.
fn named(list: &str) -> Option<(&str, Vec<&str>)> {
    if let Some((table, columns)) = list
        .strip_suffix(')')
        .and_then(|list| list.split_once(".("))
    {
        return Some((table, columns.split(", ").collect()));
    }
    let (table, _) = list.split(", ").next()?.rsplit_once('.')?;
    let columns = list
        .split(", ")
        .map(|column| Some(column.rsplit_once('.')?.1));
    Some((table, columns.collect::<Option<_>>()?))
}

/// Returns the primary key columns of a table, as the engine reports them.
fn primary_key(connection: &Arc<Connection>, table: &str) -> Option<Vec<String>> {
    let sql = format!("PRAGMA table_info({})", literal::identifier(table));
    let rows = connection.prepare(sql).ok()?.run_collect_rows().ok()?;
    let key = rows
        .iter()
        .filter(|row| matches!(row.last().and_then(Value::as_int), Some(1..)));
    let key = key.filter_map(|row| Some(row.get(1)?.to_text()?.to_owned()));
    Some(key.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Both forms of the column list are parsed.
    #[test]
    fn columns() {
        assert_eq!(named("t.a"), Some(("t", vec!["a"])));
        assert_eq!(named("t.a, t.b"), Some(("t", vec!["a", "b"])));
        assert_eq!(named("t.(a, b)"), Some(("t", vec!["a", "b"])));
        assert_eq!(named("nothing"), None);
    }
}
