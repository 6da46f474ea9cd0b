//! A constraint violation in a foreign key action aborts the statement, whatever the constraint's own clause says.
//!
//! ```sql
//! CREATE TABLE child(p NOT NULL ON CONFLICT IGNORE REFERENCES parent ON DELETE SET NULL);
//! DELETE FROM parent;    -- NOT NULL constraint failed
//! ```
//!
//! The engine compiles an action as a plain UPDATE. IGNORE would thus leave an orphan, and REPLACE would delete another
//! child. The instructions that apply such a clause are replaced with the constraint's error.

use ferrolite_sql_bytecode::instructions::{halt, index_of, numbered, set_null, table_of};
use ferrolite_sql_bytecode::programs::{self, at};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_runtime::error::code;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::ResolveType;

use super::insert_program::is_opened_for_writing;

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    replacements(program).next().is_some()
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    for (address, instruction) in replacements(program).collect::<Vec<_>>() {
        match instruction {
            // The halt looks conditional, so that the resolution keeps its checks of foreign keys for the verifier.
            Insn::Halt {
                err_code,
                description,
                on_error: None,
                ..
            } => {
                let target_reg = programs::allocate(program, 1);
                let halt = Insn::HaltIfNull {
                    constraint_info: None,
                    target_reg,
                    err_code,
                    description,
                    on_error: None,
                };
                programs::insert_before(program, address, [set_null(target_reg), halt])?;
            }
            other => drop(programs::replace(program, address, other)?),
        }
    }
    Ok(Recognition::Complete)
}

fn replacements(program: &PreparedProgram) -> impl Iterator<Item = (usize, Insn)> {
    let is_action = program.is_subprogram && program.trigger.is_none();
    let instructions = numbered(program).take_while(move |_| is_action);
    instructions.filter_map(|(address, instruction)| match *instruction {
        Insn::IsNull { reg, .. } => Some((address, null_check(program, reg, ResolveType::Ignore)?)),
        // This skips the default that REPLACE would assign.
        Insn::NotNull { reg, target_pc } => {
            null_check(program, reg, ResolveType::Replace)?;
            let check = at(program, programs::address(target_pc)?)?;
            matches!(*check, Insn::HaltIfNull { target_reg, .. } if target_reg == reg)
                .then_some((address, Insn::Goto { target_pc }))
        }
        Insn::NoConflict { cursor_id, .. } => Some((
            address + 3,
            resolved_duplicate(program, address, cursor_id)?,
        )),
        Insn::Eq { .. } => Some((address + 2, resolved_rowid(program, address)?)),
        _ => Some((address, aborting(instruction)?)),
    })
}

/// Returns the check of a register that holds a column whose NOT NULL has this clause.
fn null_check(program: &PreparedProgram, register: usize, clause: ResolveType) -> Option<Insn> {
    let (table, record) = programs::instructions(program).find_map(|it| match *it {
        Insn::Insert {
            cursor, record_reg, ..
        } if is_opened_for_writing(program, cursor) => {
            Some((table_of(program, cursor)?, record_reg))
        }
        _ => None,
    })?;
    let first = programs::instructions(program).find_map(|it| match *it {
        Insn::MakeRecord {
            start_reg,
            dest_reg,
            ..
        } if dest_reg as usize == record => Some(start_reg as usize),
        _ => None,
    })?;
    let (_, column) = table.columns().iter().enumerate().find(|(position, it)| {
        it.notnull_conflict_clause == Some(clause)
            && !it.is_rowid_alias()
            && first + table.logical_to_physical_column(*position) == register
    })?;
    Some(Insn::HaltIfNull {
        constraint_info: None,
        target_reg: register,
        err_code: code::CONSTRAINT_NOTNULL as usize,
        description: format!("{}.{}", table.name, column.name.as_deref()?),
        on_error: None,
    })
}

/// Returns the error for a check of a key with IGNORE or REPLACE, if the resolution begins three instructions later.
fn resolved_duplicate(program: &PreparedProgram, check: usize, cursor: usize) -> Option<Insn> {
    let index = index_of(program, cursor)?;
    let is_resolved = matches!(
        (
            index.on_conflict?,
            at(program, check + 1)?,
            at(program, check + 2)?
        ),
        (
            ResolveType::Ignore | ResolveType::Replace,
            Insn::IdxRowId { .. },
            Insn::Eq { .. }
        )
    );
    is_resolved.then(|| {
        let columns = index.columns.iter();
        let columns = columns.map(|it| format!("{}.{}", index.table_name, it.name));
        halt(
            code::CONSTRAINT_UNIQUE,
            columns.collect::<Vec<_>>().join(", "),
        )
    })
}

/// Returns the error for a check of a rowid with IGNORE or REPLACE, if the resolution begins two instructions later.
fn resolved_rowid(program: &PreparedProgram, check: usize) -> Option<Insn> {
    let (
        &Insn::Eq {
            lhs,
            target_pc: unchanged,
            ..
        },
        &Insn::NotExists {
            cursor,
            rowid_reg,
            target_pc,
        },
    ) = (at(program, check)?, at(program, check + 1)?)
    else {
        return None;
    };
    let table = table_of(program, cursor).filter(|_| lhs == rowid_reg && unchanged == target_pc)?;
    let column = table.get_rowid_alias_column()?.1.name.as_deref()?;
    matches!(
        table.rowid_alias_conflict_clause?,
        ResolveType::Ignore | ResolveType::Replace
    )
    .then(|| {
        halt(
            code::CONSTRAINT_PRIMARYKEY,
            format!("{}.{column}", table.name),
        )
    })
}

/// Returns a halt without its FAIL or ROLLBACK.
fn aborting(instruction: &Insn) -> Option<Insn> {
    let (Insn::Halt { on_error, .. } | Insn::HaltIfNull { on_error, .. }) = instruction else {
        return None;
    };
    on_error.filter(|it| matches!(it, ResolveType::Fail | ResolveType::Rollback))?;
    let mut halt = instruction.clone();
    if let Insn::Halt { on_error, .. } | Insn::HaltIfNull { on_error, .. } = &mut halt {
        *on_error = Some(ResolveType::Abort);
    }
    Some(halt)
}
