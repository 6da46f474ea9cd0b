//! AUTOINCREMENT: the counters are kept in `sqlite_sequence` only.
//!
//! ```sql
//! CREATE TABLE t(id INTEGER PRIMARY KEY AUTOINCREMENT)
//! CREATE TABLE t(id INTEGER PRIMARY KEY)
//! ```
//!
//! For such a table the engine creates a second table, with a counter that it reads only in a mode of its own. The
//! keyword is therefore removed from the AST when the table is created; the engine later reads it from the
//! [stored text](ferrolite_sql_syntax::parser::schema_text::kept).
//!
//! A counter has the name of its table as it was written, by which applications and SQLite look it up; the engine would
//! write it in lower case. See [`super::sqlite_sequence`].

use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::BTreeTable;
use turso_parser::ast::{ColumnConstraint, CreateTableBody, Stmt, TableConstraint};

use super::table_syntax::parts_mut;

/// Returns the AUTOINCREMENT flag of each PRIMARY KEY clause.
fn words(body: &mut CreateTableBody) -> impl Iterator<Item = &mut bool> {
    let (columns, constraints) = parts_mut(body);
    let of_columns = columns
        .iter_mut()
        .flat_map(|column| &mut column.constraints);
    let of_columns = of_columns.filter_map(|own| match &mut own.constraint {
        ColumnConstraint::PrimaryKey { auto_increment, .. } => Some(auto_increment),
        _ => None,
    });
    let of_table = constraints
        .iter_mut()
        .filter_map(|own| match &mut own.constraint {
            TableConstraint::PrimaryKey { auto_increment, .. } => Some(auto_increment),
            _ => None,
        });
    of_columns.chain(of_table)
}

/// Whether a table has the keyword.
pub fn is_declared(body: &mut CreateTableBody) -> bool {
    words(body).any(|word| *word)
}

/// Removes the keyword from a CREATE TABLE if it is valid there. Returns whether it did.
pub fn take(stmt: &mut Stmt) -> Result<bool> {
    let Stmt::CreateTable { tbl_name, body, .. } = stmt else {
        return Ok(false);
    };
    if !is_declared(body) {
        return Ok(false);
    }
    let table = BTreeTable::from_create_table_ast(tbl_name, body, 0, false)?;
    // The engine rejects the keyword for a table without a rowid.
    if table.has_rowid {
        words(body).for_each(|word| *word = false);
    }
    Ok(table.has_rowid)
}

/// Restores the keyword that was removed.
pub fn put_back(body: &mut CreateTableBody) {
    words(body).for_each(|word| *word = true);
}
