//! The columns that a sequence of instructions reads from cursors.

use std::ops::Range;

use ferrolite_sql_bytecode::programs::at;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};

/// A value that is read from a cursor: a column, or the rowid if that is `None`.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct Load {
    pub(crate) cursor: usize,
    pub(crate) column: Option<usize>,
}

/// Returns what the instructions directly before `end` load into `registers`, and the address of the first of them.
/// Returns `None` if they do anything else.
pub(crate) fn loads(
    program: &PreparedProgram,
    end: usize,
    registers: Range<usize>,
) -> Option<(Vec<Load>, usize)> {
    let (mut found, mut address) = (Vec::new(), end);
    while found.len() < registers.len() {
        address = address.checked_sub(1)?;
        let (cursor, dest, columns) = match at(program, address)? {
            Insn::RealAffinity { .. } => continue,
            other => loaded_by(other)?,
        };
        if dest < registers.start || dest + columns.len() + found.len() != registers.end {
            return None;
        }
        let columns = columns.into_iter().rev();
        found.extend(columns.map(|column| Load { cursor, column }));
    }
    found.reverse();
    Some((found, address))
}

/// Returns the cursor from which an instruction loads values, the register of the first, and their [columns](Load).
pub(crate) fn loaded_by(instruction: &Insn) -> Option<(usize, usize, Vec<Option<usize>>)> {
    match *instruction {
        Insn::RowId { cursor_id, dest } | Insn::IdxRowId { cursor_id, dest } => {
            Some((cursor_id, dest, vec![None]))
        }
        Insn::Column {
            cursor_id,
            column,
            dest,
            ..
        } => Some((cursor_id, dest, vec![Some(column)])),
        Insn::ColumnRange {
            cursor_id,
            start_column,
            dest,
            ref defaults,
        } => {
            let columns = (start_column..).take(defaults.len());
            Some((cursor_id, dest, columns.map(Some).collect()))
        }
        _ => None,
    }
}
