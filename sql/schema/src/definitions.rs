//! Validation of definitions that SQLite rejects and the engine would store. Stock `sqlite3` could not open or check
//! the file afterwards.
//!
//! ```sql
//! CREATE VIEW v AS SELECT ?                            -- parameters are not allowed in views
//! CREATE TABLE t(a INT PRIMARY KEY AUTOINCREMENT)      -- AUTOINCREMENT is only allowed on an INTEGER PRIMARY KEY
//! CREATE INDEX i ON t(a NULLS LAST)                    -- unsupported use of NULLS LAST
//! ```
//!
//! A client's statement is checked before it is compiled, and each text that a schema change stores is checked before
//! the change commits. Loading a schema checks nothing, so a database that already has such a definition opens, and the
//! object can be dropped.

mod expressions;
mod functions;
mod syntax;
mod tables;

use ferrolite_sql_functions::refuse;
use ferrolite_sql_syntax::ast::patterns::boolean_word;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::parser::{definition, schema_text};
use ferrolite_sql_text::lexer::Scanner;
use turso_parser::ast::{CreateTableBody, Expr, QualifiedName, SortedColumn, Stmt};

/// SQLite's limit on the columns of a table or an index.
const MAX_COLUMNS: usize = 2000;

/// Checks a client's statement, whose text is `sql`.
pub fn check(stmt: &Stmt, sql: &str) -> Result {
    // SQLite accepts this in a stored view.
    if let Stmt::CreateView { columns, .. } = stmt
        && let Some(column) = columns
            .iter()
            .find(|it| it.order.is_some() || it.collation_name.is_some())
    {
        let name = column.col_name.as_str();
        return refuse(format!("syntax error after column name \"{name}\""));
    }
    match stmt {
        // An INSTEAD OF trigger has been replaced by this placeholder.
        Stmt::Begin { .. } if schema_text::kept(sql).is_some() => check_stored(sql, false),
        Stmt::AlterTable(_) => syntax::tokens(sql),
        Stmt::CreateView {
            temporary,
            view_name: name,
            ..
        }
        | Stmt::CreateTable {
            temporary,
            tbl_name: name,
            ..
        } => check_definition(stmt, sql, *temporary || is_in_temp(name)),
        // These are temporary if their table is, which the text does not show.
        Stmt::CreateTrigger { .. } | Stmt::CreateIndex { .. } => check_definition(stmt, sql, true),
        _ => Ok(()),
    }
}

/// Checks the text of a row of the main or the temporary schema.
pub fn check_stored(sql: &str, is_temporary: bool) -> Result {
    definition(sql).map_or(Ok(()), |stmt| check_definition(&stmt, sql, is_temporary))
}

fn check_definition(stmt: &Stmt, sql: &str, is_temporary: bool) -> Result {
    match stmt {
        Stmt::CreateView { .. } if has_parameter(sql) => {
            return refuse("parameters are not allowed in views");
        }
        Stmt::CreateTrigger { .. } if has_parameter(sql) => {
            return refuse("trigger cannot use variables");
        }
        Stmt::CreateTable {
            body: CreateTableBody::AsSelect(_),
            ..
        } => return Ok(()),
        _ => {}
    }
    syntax::tokens(sql)?;
    syntax::tree(stmt, is_temporary)?;
    match stmt {
        Stmt::CreateTable {
            tbl_name,
            body:
                CreateTableBody::ColumnsAndConstraints {
                    columns,
                    constraints,
                    options,
                },
            ..
        } => {
            let table = tables::Table {
                name: &tbl_name.name,
                columns,
                constraints,
                is_strict: options.contains_strict(),
            };
            table.check()
        }
        Stmt::CreateIndex {
            tbl_name,
            columns,
            where_clause,
            ..
        } => {
            if columns.len() > MAX_COLUMNS {
                return refuse("too many columns in index");
            }
            syntax::index_options(sql)?;
            without_nulls_order(columns)?;
            expressions::index(tbl_name, columns, where_clause.as_deref())
        }
        _ => Ok(()),
    }
}

fn is_in_temp(name: &QualifiedName) -> bool {
    let namespace = name.namespace.as_ref();
    namespace.is_some_and(|namespace| namespace.as_str().eq_ignore_ascii_case("temp"))
}

fn has_parameter(sql: &str) -> bool {
    Scanner::new(sql).any(|token| token.text.starts_with(['?', ':', '@', '$']))
}

/// NULLS FIRST and NULLS LAST are only valid in ORDER BY.
fn without_nulls_order(columns: &[SortedColumn]) -> Result {
    match columns.iter().find_map(|column| column.nulls) {
        Some(order) => refuse(format!("unsupported use of {order}")),
        None => Ok(()),
    }
}

/// Rejects TRUE or FALSE in a definition if `is_column` holds for the word.
pub fn check_boolean_word(expr: &Expr, is_column: impl Fn(&str) -> bool) -> Result {
    match boolean_word(expr).filter(|word| is_column(word)) {
        Some(word) => refuse(format!(
            "unquoted {word} is not supported in a CHECK, generated column or index of a table that has a column of \
             that name; write \"{word}\" for the column, or a number for the constant"
        )),
        None => Ok(()),
    }
}
