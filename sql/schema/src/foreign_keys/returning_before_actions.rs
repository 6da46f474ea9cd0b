//! RETURNING shows the row as the UPDATE wrote it, before the foreign key actions.
//!
//! ```sql
//! CREATE TABLE tree(id INTEGER PRIMARY KEY, up REFERENCES tree ON UPDATE CASCADE);
//! UPDATE tree SET id = 2 WHERE id = 1 AND up = 1 RETURNING up;        -- 1
//! ```
//!
//! The engine reads the columns from the table after the actions, which change a row that is its own parent. The
//! edited program reads them directly after the write.

use ferrolite_sql_bytecode::instructions::{copy, is_action, numbered};
use ferrolite_sql_bytecode::operands::expression_output;
use ferrolite_sql_bytecode::programs::{self, instructions};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

pub fn applies(program: &PreparedProgram) -> bool {
    !program.result_columns.is_empty() && find(program).is_some()
}

pub fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let Some((write, reads)) = find(program) else {
        return Ok(Recognition::Complete);
    };
    let mut early = Vec::new();
    for address in reads {
        let mut read = programs::replace(program, address, Insn::Noop)?;
        let result = expression_output(&read).unwrap_or(0..1);
        let saved = programs::allocate(program, result.len());
        if let Insn::Column { dest, .. }
        | Insn::ColumnRange { dest, .. }
        | Insn::RowId { dest, .. } = &mut read
        {
            *dest = saved;
        }
        programs::replace(program, address, copy(saved, result.start, result.len()))?;
        early.push(read);
    }
    programs::insert_before(program, write + 1, early)?;
    Ok(Recognition::Complete)
}

/// Returns the address of the write, and those of the reads of its row between an action and the buffering of the result.
fn find(program: &PreparedProgram) -> Option<(usize, Vec<usize>)> {
    let mut inserts = numbered(program).filter_map(|(address, it)| match *it {
        Insn::Insert { cursor, .. } => Some((address, cursor)),
        _ => None,
    });
    let (write, table) = inserts.find(|(_, cursor)| {
        instructions(program)
            .any(|it| matches!(it, Insn::OpenWrite { cursor_id, .. } if cursor_id == cursor))
    })?;
    // The rows to return are collected in the first ephemeral table.
    let buffer = instructions(program).find_map(|it| match *it {
        Insn::OpenEphemeral { cursor_id, .. } => Some(cursor_id),
        _ => None,
    })?;
    let (buffered, _) = inserts.find(|(_, cursor)| *cursor == buffer)?;
    let between = numbered(program).take(buffered).skip(write);
    let reads = between.skip_while(|(_, it)| !is_action(it)).filter(|(_, it)| {
        matches!(**it,
            Insn::Column { cursor_id, .. } | Insn::ColumnRange { cursor_id, .. } | Insn::RowId { cursor_id, .. }
                if cursor_id == table)
    });
    let reads: Vec<usize> = reads.map(|(address, _)| address).collect();
    (!reads.is_empty()).then_some((write, reads))
}
