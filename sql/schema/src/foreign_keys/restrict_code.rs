//! A RESTRICT violation has the extended code `SQLITE_CONSTRAINT_TRIGGER`, because SQLite implements the action as a
//! trigger that calls `RAISE(ABORT)`. The engine reports `SQLITE_CONSTRAINT_FOREIGNKEY`.

use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_runtime::error::code;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::ResolveType;

/// Whether an instruction reports a RESTRICT violation. That of a missing parent describes its constraint.
fn is_restrict(instruction: &Insn) -> bool {
    matches!(
        instruction,
        Insn::Halt { err_code, constraint_info: None, .. } if *err_code == code::CONSTRAINT_FOREIGNKEY as usize
    )
}

pub fn applies(program: &PreparedProgram) -> bool {
    numbered(program).any(|(_, it)| is_restrict(it))
}

pub fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    for instruction in programs::instructions_mut(program).filter(|it| is_restrict(it)) {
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
