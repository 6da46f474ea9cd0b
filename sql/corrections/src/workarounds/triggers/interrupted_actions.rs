//! A trigger that interrupts a foreign key action leaves no orphans.
//!
//! ```sql
//! CREATE TRIGGER g BEFORE DELETE ON child BEGIN SELECT RAISE(IGNORE); END;
//! DELETE FROM parent;    -- with ON DELETE CASCADE: FOREIGN KEY constraint failed
//! ```
//!
//! SQLite counts the children of a parent as violations until the action has changed them. The engine assumes that the
//! action changes them all. An action whose BEFORE triggers may skip a row therefore ends with a second search for
//! children, and fails if it finds one. FAIL in the triggers of an action becomes ABORT, and its error says so.

use std::num::NonZero;
use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::halt;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::verifier::keys;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, Subprogram, programs};
use ferrolite_sql_runtime::error::code;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{ResolveType, TriggerTime};

use super::editor::{Firing, calls, firings, unexpected};

pub(crate) fn may_apply(statement: &PreparedProgram) -> bool {
    let fails = |program: &PreparedProgram| keys::names(program, ResolveType::Fail);
    !statement.readonly
        && programs::any(statement, &|program| {
            is_action(program) && (programs::any(program, &fails) || may_skip(program))
        })
}

/// Edits a program if it is a foreign key action.
pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    if !is_action(program) {
        return Ok(Recognition::Complete);
    }
    for instruction in programs::instructions_mut(program) {
        if let Insn::Program {
            program: Subprogram::PreparedProgram(called),
            ..
        } = instruction
            && programs::any(called, &|it| keys::names(it, ResolveType::Fail))
        {
            programs::edit_all(called, &mut abort_instead)?;
        }
    }
    if may_skip(program) {
        search_again(program)?;
    }
    Ok(Recognition::Complete)
}

fn is_action(program: &PreparedProgram) -> bool {
    program.is_subprogram && program.trigger.is_none()
}

fn abort_instead(program: &mut PreparedProgram) -> Result {
    const NOTE: &str = "the statement was undone, because FAIL is not supported in a trigger that a foreign key \
                        action fires; use ABORT";
    for instruction in programs::instructions_mut(program) {
        if let Insn::Halt {
            on_error: Some(ResolveType::Fail),
            description_reg,
            ..
        } = instruction
        {
            *description_reg = None;
        }
        if let Insn::Halt {
            on_error,
            description,
            constraint_info,
            ..
        }
        | Insn::HaltIfNull {
            on_error,
            description,
            constraint_info,
            ..
        } = instruction
            && *on_error == Some(ResolveType::Fail)
        {
            let separator = if description.is_empty() { "" } else { "; " };
            description.extend([separator, NOTE]);
            (*on_error, *constraint_info) = (Some(ResolveType::Abort), None);
        }
    }
    Ok(())
}

fn may_skip(action: &PreparedProgram) -> bool {
    calls(action).any(|(_, called)| {
        matches!(called, Subprogram::PreparedProgram(called)
            if called.trigger.as_ref().is_some_and(|it| it.time == TriggerTime::Before)
                && keys::names(called, ResolveType::Ignore))
    })
}

/// Makes an action end with a call of a copy of itself, which fails where it would fire the first trigger.
fn search_again(action: &mut PreparedProgram) -> Result {
    let unknown = || unexpected("a foreign key action");
    let mut search = action.clone();
    let Firing { start, .. } = firings(action).next().ok_or_else(unknown)?;
    for instruction in programs::instructions_mut(&mut search) {
        if matches!(instruction, Insn::Program { .. } | Insn::ResetOnce { .. }) {
            *instruction = Insn::Noop;
        }
    }
    let message = "FOREIGN KEY constraint failed".to_owned();
    programs::replace(
        &mut search,
        start,
        halt(code::CONSTRAINT_FOREIGNKEY, message),
    )?;

    let read = programs::instructions(action).filter_map(|instruction| match instruction {
        Insn::Variable { index, .. } => Some(index.get()),
        _ => None,
    });
    let count = read.max().unwrap_or(0);
    let first = programs::allocate(action, count);
    let param_registers: Vec<usize> = (first..first + count).collect();
    let indexes = (1..).filter_map(NonZero::new);
    let loads = indexes.zip(first..first + count);
    let loads = loads.map(|(index, dest)| Insn::Variable { index, dest });
    let is_end = |it: &Insn| matches!(it, Insn::Halt { err_code: 0, .. });
    let end = programs::instructions(action).position(is_end);
    let end = end.ok_or_else(unknown)?;
    let call = Insn::Program {
        param_registers,
        program: Subprogram::PreparedProgram(Arc::new(search)),
        // The copy never takes it.
        ignore_jump_target: programs::target(end),
    };
    programs::insert_before(action, end, loads.chain([call]))
}
