//! Catalog queries: the schema objects of a database, and the databases of the cluster.

pub(super) mod missing;

use ferrolite_wire::Value;
use serde_json::json;

use super::connection::Connection;
use super::editor::complete::TableNames;
use crate::error::Result;
use crate::render::cell;
use crate::report::Report;
use crate::sql::lexer::{Scanner, closed};
use crate::sql::literal;
use crate::sql::virtual_table::VirtualTable;

/// The maximum number of tables whose columns are fetched individually, if one query cannot fetch all.
const MAX_TABLES_ONE_BY_ONE: usize = 100;
/// The maximum number of names fetched for completion.
const MAX_NAMES: usize = 20_000;

/// A filter that excludes the reserved names of SQLite and of the engine.
const USER_OBJECTS: &str = "tbl_name NOT LIKE 'sqlite\\_%' ESCAPE '\\' \
                     AND tbl_name NOT LIKE '\\_\\_turso\\_internal\\_%' ESCAPE '\\'";

/// `AND column LIKE 'pattern'`, or nothing.
fn and_like(column: &str, pattern: Option<&str>) -> String {
    pattern.map_or_else(String::new, |pattern| {
        format!(" AND {column} LIKE {}", literal::text(pattern))
    })
}

/// Returns the names of tables and views, except SQLite's own.
///
/// # Errors
/// Same as [`Connection::run`].
pub async fn tables(connection: &mut Connection, pattern: Option<&str>) -> Result<Vec<String>> {
    let sql = format!(
        "SELECT name FROM sqlite_schema WHERE type IN ('table','view') AND {USER_OBJECTS}{} \
         ORDER BY name",
        and_like("name", pattern)
    );
    texts(connection, &sql).await
}

/// Returns the names of indexes.
///
/// # Errors
/// Same as [`Connection::run`].
pub async fn indexes(connection: &mut Connection, table: Option<&str>) -> Result<Vec<String>> {
    let sql = format!(
        "SELECT name FROM sqlite_schema WHERE type = 'index' AND {USER_OBJECTS}{} ORDER BY name",
        and_like("tbl_name", table)
    );
    texts(connection, &sql).await
}

/// Returns the CREATE statements in creation order.
///
/// # Errors
/// Same as [`Connection::run`].
pub async fn schema(connection: &mut Connection, table: Option<&str>) -> Result<String> {
    let sql = format!(
        "SELECT sql FROM sqlite_schema WHERE sql IS NOT NULL AND {USER_OBJECTS}{} ORDER BY rowid",
        and_like("tbl_name", table)
    );
    let statements = texts(connection, &sql).await?;
    let virtual_tables: Vec<_> = statements
        .iter()
        .filter_map(|sql| VirtualTable::parse(sql))
        .collect();
    let is_shadow = |rest: &&str| {
        let name = Scanner::new(rest).next();
        name.is_some_and(|name| virtual_tables.iter().any(|it| it.has_shadow(&name.value())))
    };
    // CREATE VIRTUAL TABLE creates the shadow tables if the output is run.
    let line = |sql: &String| match sql.strip_prefix("CREATE TABLE ").filter(is_shadow) {
        Some(rest) => format!("CREATE TABLE IF NOT EXISTS {};\n", closed(rest)),
        None => format!("{};\n", closed(sql)),
    };
    Ok(statements.iter().map(line).collect())
}

/// Returns the databases and their sizes.
///
/// # Errors
/// Same as [`Connection::databases`].
pub async fn databases(connection: &Connection) -> Result<Report> {
    let listed = connection.databases().await?;
    let mut report = Report::new(&["database", "bytes"]);
    for database in listed {
        report.push(vec![json!(database.name), json!(database.size_bytes)]);
    }
    Ok(report)
}

/// Fetches the table and column names for completion. Uses one query, or one per table if the engine has no
/// table-valued pragmas.
///
/// # Errors
/// Same as [`Connection::run`].
pub async fn table_names(connection: &mut Connection) -> Result<TableNames> {
    let mut names = TableNames::new();
    let all = format!(
        "SELECT m.name, c.name FROM sqlite_schema AS m, pragma_table_info(m.name) AS c \
         WHERE m.type IN ('table','view') AND m.{USER_OBJECTS} LIMIT {MAX_NAMES}"
    );
    if let Ok(rows) = connection.fetch(&all).await {
        for row in rows {
            if let [Value::Text(table), Value::Text(column)] = row.as_slice() {
                names.entry(table.clone()).or_default().push(column.clone());
            }
        }
    } else {
        for (index, table) in tables(connection, None).await?.into_iter().enumerate() {
            let columns = if index < MAX_TABLES_ONE_BY_ONE {
                columns(connection, &table).await?
            } else {
                Vec::new()
            };
            names.insert(table, columns);
        }
    }
    Ok(names)
}

/// Returns the writable columns of a table in order, or none if the table does not exist.
///
/// # Errors
/// Same as [`Connection::run`].
pub async fn columns(connection: &mut Connection, table: &str) -> Result<Vec<String>> {
    let sql = format!("PRAGMA table_info({})", literal::identifier(table));
    Ok(texts_in(&connection.fetch(&sql).await?, 1))
}

/// Returns the string values in the first column of a result.
async fn texts(connection: &mut Connection, sql: &str) -> Result<Vec<String>> {
    Ok(texts_in(&connection.fetch(sql).await?, 0))
}

/// Returns the string values in one column of these rows.
pub(super) fn texts_in(rows: &[Vec<Value>], column: usize) -> Vec<String> {
    let text = |row: &Vec<Value>| match row.get(column) {
        Some(Value::Text(text)) => Some(text.clone()),
        _ => None,
    };
    rows.iter().filter_map(text).collect()
}

/// Arranges names in columns like `ls`, or one per line if there is no terminal.
pub fn in_columns(names: &[String], terminal_columns: Option<usize>) -> String {
    let names: Vec<_> = match terminal_columns {
        None => names.iter().map(|name| name.as_str().into()).collect(),
        Some(_) => names
            .iter()
            .map(|name| cell::escape_controls(name.as_str().into(), false))
            .collect(),
    };
    let width = names
        .iter()
        .map(|name| cell::columns(name))
        .max()
        .unwrap_or(0)
        .saturating_add(2);
    let per_line = terminal_columns.map_or(1, |window| (window / width).max(1));
    let lines = names.len().div_ceil(per_line);
    let mut text = String::new();
    for line in 0..lines {
        let mut row = String::new();
        for name in names.iter().skip(line).step_by(lines.max(1)) {
            let padding = width.saturating_sub(cell::columns(name));
            row.push_str(name);
            row.push_str(&" ".repeat(padding));
        }
        text.push_str(row.trim_end());
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    /// All names are listed in column-major order, or one per line for a pipe.
    #[test]
    fn names_in_columns() {
        let names: Vec<String> = ["aa", "b", "cc", "d", "e"].map(str::to_owned).to_vec();
        assert_eq!(in_columns(&names, Some(8)), "aa  d\nb   e\ncc\n");
        assert_eq!(in_columns(&names, Some(1)), "aa\nb\ncc\nd\ne\n");
        assert_eq!(in_columns(&names, None), "aa\nb\ncc\nd\ne\n");
        assert_eq!(in_columns(&[], Some(80)), "");
    }
}
