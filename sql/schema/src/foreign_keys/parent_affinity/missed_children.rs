//! Counts the children of a deferred key that the engine misses when their parent goes.
//!
//! An [internal trigger](super) finds them. SQL cannot change the engine's count of violations, so the trigger raises an
//! error for each, and that instruction is replaced.

use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

/// The message of that error.
pub(super) const MARK: &str = "FOREIGN KEY constraint failed for a child of another type";

fn is_marked(instruction: &Insn) -> bool {
    matches!(instruction, Insn::Halt { description, .. } if description == MARK)
}

/// Whether a program is such a trigger.
pub fn applies(program: &PreparedProgram) -> bool {
    program.trigger.as_deref().is_some_and(super::is_internal)
        && programs::instructions(program).any(is_marked)
}

/// Makes it count instead of failing.
pub fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let is_concerned = applies(program);
    for instruction in programs::instructions_mut(program).filter(|_| is_concerned) {
        if is_marked(instruction) {
            *instruction = Insn::FkCounter {
                constraint_info: None,
                increment_value: 1,
                deferred: true,
            };
        } else if let Insn::ResultRow { .. } = instruction {
            // RAISE has no value.
            *instruction = Insn::Noop;
        }
    }
    Ok(Recognition::Complete)
}
