//! A multi-index OR does not look up its rows in the table if the query reads only their rowids.
//!
//! ```sql
//! SELECT count(*) FROM book WHERE owner = 7 OR shelf = 9
//! ```
//!
//! The engine seeks each rowid that the indexes have found, which reads a page of the table for each. SQLite defers that
//! until a column is needed. The program is edited to keep the rowid in a register instead of the cursor.

use ferrolite_sql_bytecode::instructions::{copy, numbered, set_null};
use ferrolite_sql_bytecode::{Insn, PreparedProgram, programs};
use ferrolite_sql_syntax::ast::visit::Result;

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    program.readonly && seeks(program).next().is_some()
}

/// Returns the address and the cursor of each seek that is not needed.
fn seeks(program: &PreparedProgram) -> impl Iterator<Item = (usize, usize)> {
    numbered(program).filter_map(|(at, instruction)| {
        let (
            Insn::RowSetRead { dest_reg, .. },
            &Insn::SeekRowid {
                cursor_id, src_reg, ..
            },
        ) = (instruction, programs::at(program, at + 1)?)
        else {
            return None;
        };
        let mut others = numbered(program).filter(|(other, _)| *other != at + 1);
        let is_needed = others.any(|(_, it)| positioned_cursor(it) == Some(cursor_id));
        (*dest_reg == src_reg && !is_needed).then_some((at + 1, cursor_id))
    })
}

/// Returns the table cursor that an instruction of a query moves, or of which it reads more than the rowid.
#[rustfmt::skip]
fn positioned_cursor(instruction: &Insn) -> Option<usize> {
    use Insn::{
        BlobLen, BlobRead, Column, ColumnHasField, ColumnRange, DeferredSeek, FinishSeek, HashBuild, IfNullRow, Last,
        NotExists, Rewind, RowData, SeekGE, SeekGT, SeekLE, SeekLT, SeekRowid,
    };
    match *instruction {
        BlobLen { cursor, .. } | BlobRead { cursor, .. } | Column { cursor_id: cursor, .. }
        | ColumnHasField { cursor_id: cursor, .. } | ColumnRange { cursor_id: cursor, .. }
        | DeferredSeek { table_cursor_id: cursor, .. } | FinishSeek { cursor_id: cursor }
        | IfNullRow { cursor_id: cursor, .. } | Last { cursor_id: cursor, .. } | NotExists { cursor, .. }
        | Rewind { cursor_id: cursor, .. } | RowData { cursor_id: cursor, .. } | SeekGE { cursor_id: cursor, .. }
        | SeekGT { cursor_id: cursor, .. } | SeekLE { cursor_id: cursor, .. } | SeekLT { cursor_id: cursor, .. }
        | SeekRowid { cursor_id: cursor, .. } => Some(cursor),
        HashBuild { ref data } => Some(data.cursor_id),
        _ => None,
    }
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    for (seek, cursor) in seeks(program).collect::<Vec<_>>() {
        let rowid = programs::allocate(program, 1);
        let edits = numbered(program).filter_map(|(at, instruction)| {
            let replacement = match *instruction {
                Insn::SeekRowid { src_reg, .. } if at == seek => copy(src_reg, rowid, 1),
                Insn::RowId { cursor_id, dest } if cursor_id == cursor => copy(rowid, dest, 1),
                Insn::NullRow { cursor_id } if cursor_id == cursor => set_null(rowid),
                _ => return None,
            };
            Some((at, replacement))
        });
        for (at, replacement) in edits.collect::<Vec<_>>() {
            programs::replace(program, at, replacement)?;
        }
    }
    Ok(())
}
