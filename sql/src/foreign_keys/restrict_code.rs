//! A RESTRICT violation has the extended code `SQLITE_CONSTRAINT_TRIGGER`, because SQLite implements the action as a
//! trigger that calls `RAISE(ABORT)`. The engine reports `SQLITE_CONSTRAINT_FOREIGNKEY`.

use limbo_core::PreparedProgram;
use limbo_core::vdbe::insn::Insn;
use turso_parser::ast::ResolveType;

use crate::ast::visit::Result;
use crate::engine::instructions::numbered;
use crate::engine::recognition::Recognition;
use crate::error::code;

/// Whether an instruction reports a RESTRICT violation. That of a missing parent describes its constraint.
fn is_restrict(instruction: &Insn) -> bool {
    matches!(
        instruction,
        Insn::Halt { err_code, constraint_info: None, .. } if *err_code == code::CONSTRAINT_FOREIGNKEY as usize
    )
}

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    numbered(program).any(|(_, it)| is_restrict(it))
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    for (instruction, _) in program.insns.iter_mut().filter(|(it, _)| is_restrict(it)) {
        if let Insn::Halt {
            err_code, on_error, ..
        } = instruction
        {
            *err_code = code::CONSTRAINT_TRIGGER as usize;
            *on_error = Some(ResolveType::Abort);
        }
    }
    Ok(Recognition::Complete)
}
