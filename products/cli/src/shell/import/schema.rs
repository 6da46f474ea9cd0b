//! The schema of the target table.

use ferrolite_wire::Value;

use super::header_row::ExistingColumn;
use super::types::ColumnType;
use crate::error::{Error, Result};
use crate::render::cell;
use crate::shell::connection::Connection;
use crate::sql::lexer::{Scanner, TokenKind, tokens};
use crate::sql::literal;

/// A column of an existing table.
#[derive(Debug, Clone)]
pub(in crate::shell) struct Column {
    pub name: String,
    pub(super) column_type: ColumnType,
    pub not_null: bool,
    /// Whether the column stores every value with the type in which it is bound.
    pub is_untyped: bool,
    pub is_generated: bool,
    /// The default value, as an expression.
    pub default: Option<String>,
}

impl Column {
    /// Returns a column without constraints.
    pub fn new(name: &str, declared_type: &str) -> Self {
        Self {
            name: name.to_owned(),
            column_type: ColumnType::of_declared(declared_type),
            not_null: false,
            is_untyped: declared_type.is_empty() || declared_type.eq_ignore_ascii_case("any"),
            is_generated: false,
            default: None,
        }
    }
}

impl From<&Column> for ExistingColumn {
    fn from(column: &Column) -> Self {
        Self {
            name: column.name.clone(),
            is_for_numbers: column.column_type.is_numeric(),
        }
    }
}

/// Returns a value of a result row as text.
pub(super) fn text(row: &[Value], index: usize) -> String {
    cell::text(row.get(index).unwrap_or(&Value::Null), "").into_owned()
}

/// Returns the writable columns of a table in order, and then its generated columns. Returns none if the table does not
/// exist.
pub(super) async fn columns(connection: &mut Connection, table: &str) -> Result<Vec<Column>> {
    let table = literal::identifier(table);
    let rows = connection
        .fetch(&format!("PRAGMA table_info({table})"))
        .await?;
    let named = rows
        .iter()
        .filter(|row| matches!(row.get(1), Some(Value::Text(_))));
    // SQLite ignores the default of an INTEGER PRIMARY KEY.
    let is_rowid = |row: &[Value]| {
        text(row, 5) == "1"
            && text(row, 2).eq_ignore_ascii_case("integer")
            && rows.iter().all(|it| text(it, 5) != "2")
    };
    let mut columns = Vec::from_iter(named.map(|row| Column {
        not_null: text(row, 3) == "1",
        default: default_expression(&text(row, 4)).filter(|_| !is_rowid(row)),
        ..Column::new(&text(row, 1), &text(row, 2))
    }));
    if !columns.is_empty() {
        let rows = connection
            .fetch(&format!("PRAGMA table_xinfo({table})"))
            .await?;
        // The `hidden` field is 2 for a virtual and 3 for a stored generated column.
        let generated = rows
            .iter()
            .filter(|row| matches!(row.get(6), Some(Value::Integer(2 | 3))));
        columns.extend(generated.map(|row| Column {
            is_generated: true,
            ..Column::new(&text(row, 1), &text(row, 2))
        }));
    }
    Ok(columns)
}

/// Converts the text of a DEFAULT clause, in which an identifier stands for a string.
fn default_expression(default: &str) -> Option<String> {
    const CONSTANTS: [&str; 6] = [
        "null",
        "true",
        "false",
        "current_date",
        "current_time",
        "current_timestamp",
    ];
    let is_name = default.starts_with(['"', '`', '['])
        || (default.starts_with(|c: char| c.is_alphabetic() || c == '_')
            && !default.ends_with('\''));
    match Vec::from_iter(Scanner::new(default)).as_slice() {
        [] => None,
        [word] if is_name && !word.is_any(&CONSTANTS) => Some(literal::text(&word.value())),
        _ => Some(default.to_owned()),
    }
}

/// Fails if another table has a foreign key to `table`. Dropping it would run ON DELETE actions and break that key.
pub(super) async fn check_replaceable(connection: &mut Connection, table: &str) -> Result<()> {
    let children = children(connection, table).await?;
    match children
        .iter()
        .find(|child| !child.eq_ignore_ascii_case(table))
    {
        Some(child) => Err(Error::advised(
            format!("cannot replace {table}: a foreign key of {child} refers to it"),
            "delete its rows and import without --replace, or choose another table",
        )),
        None => Ok(()),
    }
}

/// Returns the tables with a foreign key to `table`.
async fn children(connection: &mut Connection, table: &str) -> Result<Vec<String>> {
    let sql = format!(
        "SELECT s.name FROM sqlite_master s, pragma_foreign_key_list(s.name) k \
         WHERE s.type = 'table' AND k.\"table\" = {} COLLATE NOCASE",
        literal::text(table)
    );
    Ok(connection
        .fetch(&sql)
        .await?
        .iter()
        .map(|row| text(row, 0))
        .collect())
}

/// The definition of an empty table that a filled copy can replace without any visible difference.
#[derive(Debug, Clone)]
pub(super) struct EmptyTable {
    /// The name as it is spelled in the schema.
    pub name: String,
    pub create: String,
    /// The CREATE INDEX statements.
    pub indexes: Vec<String>,
}

impl EmptyTable {
    /// Returns the query for the SQL and name of a table, followed by its indexes and triggers. The result is empty if
    /// the table has rows.
    pub fn query(table: &str) -> String {
        format!(
            "SELECT sql, name FROM sqlite_master WHERE tbl_name = {} COLLATE NOCASE AND sql IS NOT NULL \
             AND NOT EXISTS (SELECT 1 FROM {}) ORDER BY type <> 'table', name",
            literal::text(table),
            literal::identifier(table)
        )
    }

    /// Returns the definition of a table, or `None` if rows must be inserted into the table itself.
    pub async fn find(connection: &mut Connection, table: &str) -> Result<Option<Self>> {
        let rows = connection.fetch(&Self::query(table)).await?;
        let Some((first, others)) = rows.split_first() else {
            return Ok(None);
        };
        let found = Self {
            create: text(first, 0),
            name: text(first, 1),
            indexes: others.iter().map(|row| text(row, 0)).collect(),
        };
        // A conflict clause can drop rows, so the row count would not show how far the import got.
        let is_plain = has_keyword(split(&found.create).0, "TABLE")
            && !has_keyword(split(&found.create).0, "VIRTUAL")
            && !has_keyword(&found.create, "CONFLICT")
            && found
                .indexes
                .iter()
                .all(|sql| has_keyword(split(sql).0, "INDEX"))
            && !found.statements().any(|sql| qualifies(sql, table))
            && !children(connection, table).await?.contains(&found.name);
        let sequence = format!(
            "SELECT 1 FROM sqlite_sequence WHERE name = {}",
            literal::text(&found.name)
        );
        let has_used_ids = has_keyword(&found.create, "AUTOINCREMENT")
            && !connection.fetch(&sequence).await?.is_empty();
        Ok((is_plain && !has_used_ids).then_some(found))
    }

    /// Returns the statements in the order of [`query`](Self::query).
    pub fn statements(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.create).chain(&self.indexes)
    }
}

pub(super) fn has_keyword(sql: &str, keyword: &str) -> bool {
    tokens(sql).any(|token| token.is_keyword(sql, keyword))
}

/// Whether a definition qualifies a column with the table's name, which a copy does not have.
fn qualifies(sql: &str, table: &str) -> bool {
    tokens(sql).zip(tokens(sql).skip(1)).any(|(name, next)| {
        let name = name.text(sql).trim_matches(['"', '`', '[', ']']);
        next.kind == TokenKind::Punctuation(b'.') && name.eq_ignore_ascii_case(table)
    })
}

/// Splits a CREATE statement before its column list.
pub(super) fn split(sql: &str) -> (&str, &str) {
    let open = tokens(sql).find(|token| token.kind == TokenKind::Punctuation(b'('));
    sql.split_at(open.map_or(sql.len(), |token| token.range.start))
}
