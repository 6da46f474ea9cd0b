//! Edits the program of an INSERT so that it follows a [`Plan`].
//!
//! The check of each constraint in the plan jumps to the statement's last clause if it finds a conflict. After the edit it
//! only records the rowid of the conflicting row. When all checks are done, appended instructions resolve the conflicts
//! in the order of the plan:
//!
//! | Action | Instructions |
//! |---|---|
//! | DO UPDATE | A jump to the last clause |
//! | IGNORE | A jump to the next row |
//! | ABORT, FAIL, ROLLBACK | A halt |
//! | REPLACE | A call of the last clause, of which only the deletions remain |

use ferrolite_sql_bytecode::instructions::{at_mut, copy};
use ferrolite_sql_bytecode::programs::{self, goto, target};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::verifier::keys;
use ferrolite_sql_bytecode::{CursorType, Insn, PreparedProgram, instructions};
use ferrolite_sql_runtime::error::code;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::LimboError;
use turso_parser::ast::ResolveType;

use super::insert_program::{self, Write};
use super::upsert_resolution::{Action, Plan};

/// The check of a uniqueness constraint.
struct Check {
    /// The name of the index, or `None` for the rowid.
    index: Option<String>,
    /// The address of the jump to the clause.
    jump: usize,
    clause: usize,
    /// The register from which the clause reads the rowid of the conflicting row.
    rowid: usize,
    /// The address after the check.
    end: usize,
    halt: Insn,
}

fn unexpected() -> LimboError {
    LimboError::InternalError("the program of an upsert has an unexpected layout".to_owned())
}

pub(crate) fn edit(program: &mut PreparedProgram, plan: &Plan) -> Result<Recognition> {
    if plan.keys.is_empty() && !plan.skips_invalid {
        return Ok(Recognition::Complete);
    }
    let Some(write) = insert_program::write(program) else {
        return Ok(Recognition::Failed);
    };
    let Some(row_done) = insert_program::row_done(program, write) else {
        return Ok(Recognition::Failed);
    };
    if plan.skips_invalid {
        skip_invalid(program, write, row_done)?;
    }
    let all: Vec<Check> = (0..write.address)
        .filter_map(|address| check(program, address, write))
        .collect();
    let mut checks = Vec::new();
    for (index, action) in &plan.keys {
        match all.iter().find(|check| check.index == *index) {
            Some(check) => checks.push((check, *action)),
            // The rowid is checked only if the statement supplies it.
            None if index.is_none() => {}
            None => return Ok(Recognition::Failed),
        }
    }
    let Some(&(last, _)) = checks.iter().max_by_key(|(check, _)| check.end) else {
        return Ok(Recognition::Complete);
    };

    // The rowids of the conflicting rows. They are moved to a second set of registers, so that the next row finds none.
    let recorded = programs::allocate(program, checks.len());
    let moved = programs::allocate(program, checks.len());
    let return_reg = programs::allocate(program, 1);
    for ((check, _), register) in checks.iter().zip(recorded..) {
        programs::replace(program, check.jump, goto(programs::len(program)))?;
        programs::append(program, [copy(check.rowid, register, 1), goto(check.end)]);
    }
    if checks.iter().all(|(_, action)| *action != Action::Update) {
        // The last clause is the placeholder, which never writes a row.
        let placeholder = programs::instructions_mut(program).take(row_done);
        placeholder.skip(last.clause).for_each(keys::waive_all);
    }
    let replace = Action::Resolve(ResolveType::Replace);
    if checks.iter().any(|(_, action)| *action == replace) {
        keep_deletions(program, last.clause, row_done, write, return_reg)?;
    }
    let forget = Insn::Null {
        dest: recorded,
        dest_end: Some(recorded + checks.len() - 1),
    };
    let mut resolution = vec![copy(recorded, moved, checks.len()), forget];
    for ((check, action), reg) in checks.iter().zip(moved..) {
        let response = match *action {
            Action::Update => goto(check.clause),
            Action::Resolve(ResolveType::Ignore) => goto(row_done),
            Action::Resolve(ResolveType::Replace) => Insn::Gosub {
                target_pc: target(check.clause),
                return_reg,
            },
            Action::Resolve(resolution) => halt(check, resolution, program),
        };
        let target_pc = target(programs::len(program) + resolution.len() + 3);
        let skip = Insn::IsNull { reg, target_pc };
        resolution.extend([skip, copy(reg, check.rowid, 1), response]);
    }
    programs::insert_before(program, last.end, resolution)?;
    Ok(Recognition::Complete)
}

fn halt(check: &Check, resolution: ResolveType, program: &PreparedProgram) -> Insn {
    let mut halt = check.halt.clone();
    if let Insn::Halt { on_error, .. } = &mut halt {
        let is_own = resolution != ResolveType::Abort && resolution != program.resolve_type;
        *on_error = is_own.then_some(resolution);
    }
    halt
}

/// Returns the check that begins at an address, if there is one and it leads to a DO UPDATE.
fn check(program: &PreparedProgram, address: usize, write: Write) -> Option<Check> {
    let at = |offset: usize| programs::at(program, address + offset);
    let cursor = |id: usize| programs::cursor(program, id);
    let (index, end, rowid, halt) = match (at(0)?, at(1)?) {
        (
            &Insn::NoConflict {
                cursor_id,
                target_pc,
                ..
            },
            &Insn::IdxRowId { dest, .. },
        ) => {
            let (CursorType::BTreeIndex(index), halt @ Insn::Halt { .. }) =
                (cursor(cursor_id)?, at(3)?)
            else {
                return None;
            };
            (Some(index.name.clone()), target_pc, dest, halt.clone())
        }
        (
            &Insn::NotExists {
                cursor: table,
                target_pc,
                ..
            },
            &Insn::Copy { dst_reg, .. },
        ) if table == write.cursor => {
            let CursorType::BTreeTable(table) = cursor(table)? else {
                return None;
            };
            let alias = table.get_rowid_alias_column();
            let column = alias.and_then(|(_, column)| column.name.as_deref());
            let description = format!("{}.{}", table.name, column.unwrap_or("rowid"));
            let halt = instructions::halt(code::CONSTRAINT_PRIMARYKEY, description);
            (None, target_pc, dst_reg, halt)
        }
        _ => return None,
    };
    let Insn::Goto { target_pc: clause } = *at(2)? else {
        return None;
    };
    Some(Check {
        index,
        jump: address + 2,
        clause: programs::address(clause)?,
        rowid,
        end: programs::address(end)?,
        halt,
    })
}

/// Skips a row that violates NOT NULL or CHECK.
fn skip_invalid(program: &mut PreparedProgram, write: Write, row_done: usize) -> Result {
    let target_pc = target(row_done);
    for instruction in programs::instructions_mut(program).take(write.address) {
        match *instruction {
            Insn::HaltIfNull {
                target_reg: reg,
                err_code,
                ..
            } if err_code == code::CONSTRAINT_NOTNULL as usize => {
                *instruction = Insn::IsNull { reg, target_pc };
            }
            Insn::Halt { err_code, .. } if err_code == code::CONSTRAINT_CHECK as usize => {
                *instruction = Insn::Goto { target_pc };
            }
            _ => {}
        }
    }
    Ok(())
}

/// Turns the placeholder clause into a subroutine that deletes a row, unless that row is already deleted.
fn keep_deletions(
    program: &mut PreparedProgram,
    clause: usize,
    row_done: usize,
    write: Write,
    return_reg: usize,
) -> Result {
    let is_rewrite = |address: &usize| {
        let instruction = programs::at(program, *address);
        matches!(instruction, Some(Insn::Insert { cursor, .. }) if *cursor == write.cursor)
    };
    let end = (clause..row_done).find(is_rewrite).ok_or_else(unexpected)?;
    let (row_done, exit) = (target(row_done), target(end));
    for instruction in programs::instructions_mut(program).take(end).skip(clause) {
        match instruction {
            Insn::Halt { .. }
            | Insn::HaltIfNull { .. }
            | Insn::Program { .. }
            | Insn::IdxInsert { .. } => *instruction = Insn::Noop,
            Insn::SeekRowid { target_pc, .. } if *target_pc == row_done => *target_pc = exit,
            _ => {}
        }
    }
    let can_fallthrough = false;
    let leave = Insn::Return {
        return_reg,
        can_fallthrough,
    };
    programs::replace(program, end, leave)?;
    // The deletion moves the cursor.
    if let Some(Insn::Insert { flag, .. }) = at_mut(program, write.address) {
        *flag = flag.require_seek();
    }
    Ok(())
}
