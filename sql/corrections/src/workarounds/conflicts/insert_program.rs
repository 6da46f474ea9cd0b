//! The layout of the program of an INSERT.
//!
//! For each row the engine checks NOT NULL and CHECK, then the uniqueness constraints, and then writes. The DO UPDATE
//! clauses follow, and finally the jump to the next row.

use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::{InsertFlags, Insn, PreparedProgram, programs};
use ferrolite_sql_runtime::error::code;
use turso_parser::ast::ResolveType;

/// The instruction that writes the new row.
#[derive(Clone, Copy)]
pub(crate) struct Write {
    pub(crate) address: usize,
    pub(super) cursor: usize,
}

pub(crate) fn is_opened_for_writing(program: &PreparedProgram, cursor: usize) -> bool {
    programs::instructions(program)
        .any(|it| matches!(*it, Insn::OpenWrite { cursor_id, .. } if cursor_id == cursor))
}

/// Whether a program assigns rowids in a stored table, as only an INSERT does.
pub(super) fn assigns_rowids(program: &PreparedProgram) -> bool {
    programs::instructions(program).any(
        |it| matches!(*it, Insn::NewRowid { cursor, .. } if is_opened_for_writing(program, cursor)),
    )
}

/// Returns the write of an INSERT, or `None` for another statement.
pub(crate) fn write(program: &PreparedProgram) -> Option<Write> {
    numbered(program).find_map(|(address, it)| {
        Some(Write {
            address,
            cursor: inserts(program, it)?,
        })
    })
}

/// Returns the cursor if an instruction is the write of an INSERT.
pub(super) fn inserts(program: &PreparedProgram, instruction: &Insn) -> Option<usize> {
    match *instruction {
        Insn::Insert { cursor, flag, .. } if !flag.has(InsertFlags::SKIP_LAST_ROWID) => {
            is_opened_for_writing(program, cursor).then_some(cursor)
        }
        _ => None,
    }
}

/// Returns the address at which the program is done with a row.
pub(super) fn row_done(program: &PreparedProgram, write: Write) -> Option<usize> {
    let jump = |address: usize| match *programs::at(program, address)? {
        Insn::Goto { target_pc: target }
        | Insn::Next {
            pc_if_next: target, ..
        } => programs::address(target),
        _ => None,
    };
    // The instruction before it jumps there. It loops back, or steps forward if there is only one row.
    (write.address + 1..programs::len(program)).rfind(|&address| {
        jump(address - 1) == Some(address)
            && jump(address).is_some_and(|next| next < write.address || next == address + 1)
    })
}

/// Gives a resolution to each instruction from `start` on that reports a conflict and names none.
pub(super) fn resolve_conflicts(
    program: &mut PreparedProgram,
    start: usize,
    resolution: ResolveType,
) {
    for instruction in programs::instructions_mut(program).skip(start) {
        if let Insn::Halt {
            err_code, on_error, ..
        }
        | Insn::HaltIfNull {
            err_code, on_error, ..
        } = instruction
            && is_conflict(*err_code)
        {
            on_error.get_or_insert(resolution);
        }
    }
}

/// Whether an error code of a Halt is that of a constraint to which conflict clauses apply.
pub(super) fn is_conflict(error_code: usize) -> bool {
    matches!(
        u32::try_from(error_code),
        Ok(code::CONSTRAINT_PRIMARYKEY
            | code::CONSTRAINT_UNIQUE
            | code::CONSTRAINT_NOTNULL
            | code::CONSTRAINT_CHECK)
    )
}
