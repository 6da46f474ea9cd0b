//! A generated column that would be stored is worked out when it is read.
//!
//! ```sql
//! CREATE TABLE t(a, b AS (a * 2) STORED)
//! CREATE TABLE t(a, b AS (a * 2) VIRTUAL)
//! ```
//!
//! Its value is the same either way: SQLite lets such a column depend on nothing but its row. What is kept says VIRTUAL, because rows
//! hold no value for it. An index on the column holds values. As in SQLite, ALTER TABLE adds no column that is to be stored.

use turso_parser::ast::{AlterTable, AlterTableBody, ColumnConstraint, GeneratedColumnType, Stmt};

use limbo_core::LimboError;

use super::create_table_text::{Edits, TableText};
use crate::ast::visit::Result;

pub(crate) fn edit(table: &TableText<'_>, edits: &mut Edits) {
    for column in &table.columns {
        let words: Vec<_> = column.outer().collect();
        for window in words.windows(4) {
            if let [generated, open, close, kind] = window
                && generated.is("as")
                && open.is("(")
                && close.is(")")
                && kind.is("stored")
            {
                edits.replace(kind.start..kind.end(), "VIRTUAL");
            }
        }
    }
}

/// Refuses what SQLite does not add to a table.
pub(crate) fn check(stmt: &Stmt) -> Result {
    let Stmt::AlterTable(AlterTable {
        body: AlterTableBody::AddColumn(column),
        ..
    }) = stmt
    else {
        return Ok(());
    };
    let is_stored = column.constraints.iter().any(|constraint| {
        matches!(
            constraint.constraint,
            ColumnConstraint::Generated {
                typ: Some(GeneratedColumnType::Stored),
                ..
            }
        )
    });
    if is_stored {
        return Err(LimboError::ParseError(
            "cannot add a STORED column".to_owned(),
        ));
    }
    Ok(())
}
