//! DELETE with RETURNING, where a generated column precedes a stored one.
//!
//! ```sql
//! CREATE TABLE t(a, b AS (a * 2), c);
//! DELETE FROM t RETURNING a, b, c;
//! ```
//!
//! The engine loads the deleted row in declared order, but copies it for RETURNING as if the generated columns came
//! last. It makes one copy for the subqueries and one for the result. Both are redirected to the right registers.

use ferrolite_sql_bytecode::instructions::{copy_at, is_called, numbered, redirect_copy, table_of};
use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::BTreeTable;

use super::row_writes;

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    deletion(program).is_some()
}

/// The address at which such a statement deletes its row, and the table.
fn deletion(program: &PreparedProgram) -> Option<(usize, &BTreeTable)> {
    if is_called(program) || program.result_columns.is_empty() {
        return None;
    }
    let (address, table) = numbered(program).find_map(|(address, it)| match it {
        Insn::Delete { cursor_id, .. } => {
            let table = table_of(program, *cursor_id)?;
            table.has_virtual_columns.then_some((address, table))
        }
        _ => None,
    })?;
    // UPDATE and REPLACE delete rows as well.
    row_writes(program)
        .next()
        .is_none()
        .then_some((address, table))
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let Some((deleted, table)) = deletion(program) else {
        return Ok(Recognition::Complete);
    };
    let layout = table.column_layout()?;
    let count = table.columns().len();
    // The rowid has a register of its own.
    let columns = table.columns().iter().enumerate();
    let columns = columns.filter(|(_, column)| !column.is_rowid_alias());
    let offsets: Vec<_> = columns
        .map(|(nth, _)| (nth, layout.to_reg_offset(nth)))
        .collect();
    if offsets.iter().all(|(nth, offset)| nth == offset) {
        return Ok(Recognition::Complete);
    }
    // The first register of the row, if a copy of it begins at this address.
    let row_copied_at = |address: usize| {
        let mut starts = offsets.iter().map(|(nth, offset)| {
            let (source, _) = copy_at(program, address + nth)?;
            source.checked_sub(*offset)
        });
        let first = starts.next()??;
        starts.all(|start| start == Some(first)).then_some(first)
    };
    let Some(row) = row_copied_at(deleted + 1) else {
        return Ok(Recognition::Failed);
    };
    let later = deleted + 1 + count..programs::len(program);
    let mut later = later.filter(|address| row_copied_at(*address) == Some(row));
    let Some(second) = later.next() else {
        return Ok(Recognition::Failed);
    };
    for copy in [deleted + 1, second] {
        for (nth, _) in &offsets {
            redirect_copy(program, copy + nth, row + nth);
        }
    }
    Ok(Recognition::Complete)
}
