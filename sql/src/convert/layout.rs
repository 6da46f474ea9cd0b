//! Record layouts: the mapping of a row's values from the old file to the new one.
//!
//! A record has the values of a table's columns in order, except for VIRTUAL columns. Two kinds of table have a
//! different layout in a cluster than in SQLite. A STORED column is computed on read, so records have no value for it.
//! A WITHOUT ROWID table becomes a rowid table, whereas SQLite puts the key columns first. The dialect rewrites the
//! CREATE TABLE statement of such a table.

use std::sync::Arc;

use ferrolite_pager::content::Collation;
use ferrolite_pager::validate::SchemaEntry;
use ferrolite_sql_dialect as dialect;
use ferrolite_sql_dialect::connections::{connect, open_engine};
use ferrolite_sql_syntax::ast::scope::EMPTY_SCHEMA;
use limbo_core::{Dialect as _, LimboError, MemoryIO, SqliteDialect, Value};
use turso_parser::ast::{
    Cmd, ColumnConstraint, ColumnDefinition, CreateTableBody, Expr, GeneratedColumnType, Literal,
    NamedTableConstraint, Stmt, TableConstraint,
};

use super::Stop;
use super::definitions::with_string_literals;
use super::plan::collation;
use crate::import_check::{plain, unsupported};

/// How the rows of a new table are derived from those of an old one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Layout {
    /// The root page of the old B-tree.
    pub(super) root: u32,
    /// For each column, the position of its value in an old record, if it is stored.
    pub(super) old: Vec<Option<usize>>,
    /// The columns that a new record stores.
    pub(super) stored: Vec<usize>,
    /// Whether the rows already have rowids. Otherwise they are numbered in order.
    pub(super) keeps_row_ids: bool,
    /// The key columns, with which an old WITHOUT ROWID record begins.
    pub(super) key: Vec<(usize, Collation)>,
}

/// A table whose definition changes in the conversion.
pub(super) struct Changed {
    pub(super) sql: String,
    pub(super) layout: Layout,
    pub(super) has_stored_columns: bool,
    /// The indexes of its constraints.
    pub(super) indexes: Vec<String>,
}

/// Returns the new definition and layout of a table, or `None` if it is unchanged.
pub(super) fn table(
    entry: &SchemaEntry,
    root: u32,
    is_without_rowid: bool,
) -> Result<Option<Changed>, Stop> {
    let Some(sql) = entry.sql.as_deref() else {
        return Ok(None);
    };
    let Some((columns, constraints)) = parse_table(sql) else {
        // The engine reports the error later.
        return Ok(None);
    };
    let generated: Vec<_> = columns.iter().map(generated).collect();
    let has_stored_columns = generated.contains(&Some(GeneratedColumnType::Stored));
    if !is_without_rowid && !has_stored_columns {
        return Ok(None);
    }
    let is_kept =
        |column: &usize| generated.get(*column) != Some(&Some(GeneratedColumnType::Virtual));
    let key = match is_without_rowid {
        true => key(&columns, &constraints),
        false => Vec::new(),
    };
    let is_key = |column: usize| key.iter().any(|(of_key, _)| *of_key == column);
    let others = (0..columns.len()).filter(|column| !is_key(*column));
    let first = key.iter().map(|(column, _)| *column);
    let order: Vec<usize> = first.chain(others).filter(is_kept).collect();
    let position = |column| order.iter().position(|kept| *kept == column);
    let layout = Layout {
        root,
        old: (0..columns.len()).map(position).collect(),
        stored: (0..columns.len())
            .filter(|column| generated.get(*column) == Some(&None))
            .collect(),
        keeps_row_ids: !is_without_rowid,
        key,
    };
    let refuse = |error| Stop::Unsupported(unsupported(entry, plain(error)));
    let sql = dialect::kept_table(sql, None).map_err(refuse)?;
    let indexes = indexes(&sql).map_err(refuse)?;
    Ok(Some(Changed {
        sql,
        layout,
        has_stored_columns,
        indexes,
    }))
}

/// Returns the columns and the constraints of a CREATE TABLE statement.
pub(super) fn parse_table(sql: &str) -> Option<(Vec<ColumnDefinition>, Vec<NamedTableConstraint>)> {
    let Cmd::Stmt(Stmt::CreateTable { body, .. }) = SqliteDialect.parse(sql).ok()?.0? else {
        return None;
    };
    match body {
        CreateTableBody::ColumnsAndConstraints {
            columns,
            constraints,
            ..
        } => Some((columns, constraints)),
        CreateTableBody::AsSelect(_) => None,
    }
}

fn generated(column: &ColumnDefinition) -> Option<GeneratedColumnType> {
    let mut constraints = column.constraints.iter();
    constraints.find_map(|it| match &it.constraint {
        ColumnConstraint::Generated { typ, .. } => {
            Some(typ.unwrap_or(GeneratedColumnType::Virtual))
        }
        _ => None,
    })
}

/// Returns the primary key columns with their collations. A column that is listed twice appears once, unless the
/// collations differ.
fn key(
    columns: &[ColumnDefinition],
    constraints: &[NamedTableConstraint],
) -> Vec<(usize, Collation)> {
    let own = |column: &ColumnDefinition| {
        let mut constraints = column.constraints.iter();
        let named = constraints.find_map(|it| match &it.constraint {
            ColumnConstraint::Collate { collation_name } => Some(collation_name),
            _ => None,
        });
        named.and_then(|name| collation(name.as_str()))
    };
    let is_key = |column: &ColumnDefinition| {
        let mut constraints = column.constraints.iter();
        constraints.any(|it| matches!(it.constraint, ColumnConstraint::PrimaryKey { .. }))
    };
    if let Some((position, column)) = columns.iter().enumerate().find(|(_, it)| is_key(it)) {
        return vec![(position, own(column).unwrap_or_default())];
    }
    let named = constraints.iter().find_map(|it| match &it.constraint {
        TableConstraint::PrimaryKey { columns, .. } => Some(columns),
        _ => None,
    });
    let mut key = Vec::new();
    for column in named.into_iter().flatten() {
        let (mut expr, mut written) = (&*column.expr, None);
        while let Expr::Collate(inner, name) = expr {
            written = written.or_else(|| collation(name.as_str()));
            expr = inner;
        }
        let name = match expr {
            Expr::Id(name) | Expr::Name(name) => name.as_str().to_owned(),
            // SQLite accepts a string literal as a name here.
            Expr::Literal(Literal::String(text)) => text.trim_matches('\'').replace("''", "'"),
            _ => continue,
        };
        let is_it =
            |column: &ColumnDefinition| column.col_name.as_str().eq_ignore_ascii_case(&name);
        let found = columns.iter().enumerate().find(|(_, column)| is_it(column));
        let found = found.map(|(position, column)| {
            (
                position,
                written.or_else(|| own(column)).unwrap_or_default(),
            )
        });
        key.extend(found.filter(|found| !key.contains(found)));
    }
    key
}

/// Returns the names that the engine gives to the indexes of a table's constraints, in order.
fn indexes(sql: &str) -> Result<Vec<String>, LimboError> {
    let scratch = open_engine(Arc::new(MemoryIO::new()), ":memory:")?;
    let connection = connect(&scratch)?;
    connection.execute(
        with_string_literals(sql, &EMPTY_SCHEMA)
            .as_deref()
            .unwrap_or(sql),
    )?;
    let mut names = connection.prepare("SELECT name FROM sqlite_schema WHERE type = 'index'")?;
    let rows = names.run_collect_rows()?;
    Ok(rows
        .into_iter()
        .filter_map(|row| match row.into_iter().next() {
            Some(Value::Text(name)) => Some(name.as_str().to_owned()),
            _ => None,
        })
        .collect())
}
