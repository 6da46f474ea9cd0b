//! STORED generated columns are emulated as VIRTUAL ones.
//!
//! ```sql
//! CREATE TABLE t(a, b AS (a * 2) STORED)
//! CREATE TABLE t(a, b AS (a * 2) VIRTUAL)
//! ```
//!
//! The value is the same either way, because SQLite lets such a column depend only on its row. The stored text has
//! VIRTUAL, because rows hold no value for the column. An index on the column does hold values. As in SQLite, ALTER
//! TABLE cannot add a STORED column.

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

/// Rejects ALTER TABLE … ADD COLUMN for a STORED column.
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
