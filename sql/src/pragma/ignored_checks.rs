//! `integrity_check` and `quick_check` skip CHECK constraints while `ignore_check_constraints` is on.
//!
//! The engine always reports violations. The jump over each such report is made unconditional.

use std::sync::Arc;

use limbo_core::vdbe::insn::Insn;

use crate::ast::visit::Result;
use crate::engine::programs::{self, Handle};

/// Edits a statement that has just been compiled, if it is one of these PRAGMAs.
pub(crate) fn skip<S: Handle>(statement: S) -> Result<S> {
    let connection = &statement.get().get_program().connection;
    if !connection.check_constraints_ignored() || super::pragma(statement.get().get_sql()).is_none()
    {
        return Ok(statement);
    }
    programs::with_program(statement, |mut program| {
        let mut instructions = Arc::make_mut(&mut program).insns.iter_mut().peekable();
        while let Some((instruction, _)) = instructions.next() {
            if let Insn::If { target_pc, .. } = *instruction
                && let Some((Insn::String8 { value, .. }, _)) = instructions.peek()
                && value.starts_with("CHECK constraint failed in ")
            {
                *instruction = Insn::Goto { target_pc };
            }
        }
        Ok(program)
    })
}
