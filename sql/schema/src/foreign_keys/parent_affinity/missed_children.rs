//! Counts the children that the engine misses when their parent goes.
//!
//! An [internal trigger](super) finds them. SQL cannot change the engine's count of violations, so the trigger raises an
//! error for each, and that instruction is replaced. A [retry](defer_pragma::FOR_RETRY) does not count those of an immediate key,
//! because it ends with a search for orphans.

use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_runtime::context::{self, settings};
use ferrolite_sql_syntax::ast::visit::Result;

use crate::foreign_keys::defer_pragma;

/// The messages of that error.
pub(super) const DEFERRED: &str = "FOREIGN KEY constraint failed for a child of another type";
pub(super) const IMMEDIATE: &str =
    "FOREIGN KEY constraint failed at once for a child of another type";

/// If an instruction raises that error, returns whether its key is deferred.
fn marked(instruction: &Insn) -> Option<bool> {
    match instruction {
        Insn::Halt { description, .. } if description == DEFERRED => Some(true),
        Insn::Halt { description, .. } if description == IMMEDIATE => Some(false),
        _ => None,
    }
}

/// Whether a program is such a trigger.
pub fn applies(program: &PreparedProgram) -> bool {
    program.trigger.as_deref().is_some_and(super::is_internal)
        && programs::instructions(program).any(|it| marked(it).is_some())
}

/// Makes it count instead of failing.
pub fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let is_concerned = applies(program);
    let is_retry = || {
        let setting = context::current().map(|it| it.settings().get(settings::DEFER_FOREIGN_KEYS));
        setting == Some(defer_pragma::FOR_RETRY)
    };
    for instruction in programs::instructions_mut(program).filter(|_| is_concerned) {
        if let Some(deferred) = marked(instruction) {
            *instruction = Insn::FkCounter {
                constraint_info: None,
                increment_value: (deferred || !is_retry()).into(),
                deferred,
            };
        } else if let Insn::ResultRow { .. } = instruction {
            // RAISE has no value.
            *instruction = Insn::Noop;
        }
    }
    Ok(Recognition::Complete)
}
