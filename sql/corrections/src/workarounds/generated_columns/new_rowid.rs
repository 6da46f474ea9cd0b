//! NEW in an AFTER UPDATE trigger, where a generated column depends on a rowid that the statement changes.
//!
//! ```sql
//! CREATE TABLE t(id INTEGER PRIMARY KEY, code AS ('T' || id));
//! CREATE TRIGGER r AFTER UPDATE ON t BEGIN INSERT INTO log VALUES (NEW.code); END;
//! UPDATE t SET id = 2;
//! ```
//!
//! After the write, the engine computes the generated columns again for the triggers, from the old rowid. Each use of
//! the rowid there is a copy of its register, and is redirected to the new rowid.

use ferrolite_sql_bytecode::instructions::{copy_at, is_action, numbered, redirect_copy};
use ferrolite_sql_bytecode::programs::at;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::BTreeTable;
use limbo_core::{WalkControl, walk_expr_mut};
use turso_parser::ast::{Expr, TriggerEvent, TriggerTime};

use super::{RowWrite, fired, row_writes};

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    row_writes(program).any(|write| after_trigger(program, &write).is_some())
}

/// The address of the first call of an AFTER UPDATE trigger for a written row.
fn after_trigger(program: &PreparedProgram, write: &RowWrite) -> Option<usize> {
    let later = numbered(program).skip(write.address);
    let mut of_command = later.take_while(|(_, it)| !matches!(it, Insn::ResetCount));
    of_command.find_map(|(address, instruction)| {
        let trigger = fired(instruction, &write.table)?;
        let is_update = matches!(
            trigger.event,
            TriggerEvent::Update | TriggerEvent::UpdateOf(_)
        );
        (is_update && trigger.time == TriggerTime::After).then_some(address)
    })
}

/// Whether an UPDATE writes its row under another rowid than the one by which it has found it.
fn moves_row(program: &PreparedProgram, write: &RowWrite) -> bool {
    let found = numbered(program).find_map(|(_, instruction)| match *instruction {
        Insn::NotExists {
            cursor, rowid_reg, ..
        } if cursor == write.cursor => Some(rowid_reg),
        _ => None,
    });
    found.is_some_and(|it| it != write.rowid) && !write.is_of_insert(program)
}

/// The register of the row's previous rowid, if the write is that of an UPDATE which changes it.
fn old_rowid(program: &PreparedProgram, write: &RowWrite) -> Option<usize> {
    let before = |distance| at(program, write.address.checked_sub(distance)?);
    match (before(2)?, before(1)?) {
        (
            &Insn::NotExists {
                cursor, rowid_reg, ..
            },
            Insn::Delete {
                is_part_of_update: true,
                ..
            },
        ) if cursor == write.cursor && rowid_reg != write.rowid => Some(rowid_reg),
        _ => None,
    }
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    for write in row_writes(program).collect::<Vec<_>>() {
        let uses = rowid_uses(&write.table)?;
        let Some(trigger) = after_trigger(program, &write).filter(|_| uses > 0) else {
            continue;
        };
        let old = match old_rowid(program, &write) {
            Some(old) => old,
            None if moves_row(program, &write) => return Ok(Recognition::Failed),
            None => continue,
        };
        let after = || numbered(program).skip(write.address);
        // The foreign key actions come first, and need the old rowid. So may the trigger's condition, which follows `ResetOnce`.
        let action = after()
            .take(trigger - write.address)
            .rfind(|(_, it)| is_action(it));
        let start = action.map_or(write.address, |(address, _)| address);
        let end =
            (start..trigger).rfind(|it| matches!(at(program, *it), Some(Insn::ResetOnce { .. })));
        let copies = (start..end.unwrap_or(start))
            .filter(|address| copy_at(program, *address).is_some_and(|(source, _)| source == old));
        // There are fewer copies than uses if both operands of an operator are the same.
        let copies: Vec<usize> = copies.take(uses).collect();
        if copies.is_empty() {
            return Ok(Recognition::Failed);
        }
        for copy in copies {
            redirect_copy(program, copy, write.rowid);
        }
    }
    Ok(Recognition::Complete)
}

/// How often the generated columns of a table name its rowid.
pub(super) fn rowid_uses(table: &BTreeTable) -> Result<usize> {
    let mut uses = 0;
    for expr in table.columns().iter().filter_map(|it| it.generated_expr()) {
        walk_expr_mut(&mut expr.clone(), &mut |expr| {
            if let Expr::Column { is_rowid_alias, .. } = expr {
                uses += usize::from(*is_rowid_alias);
            }
            Ok(WalkControl::Continue)
        })?;
    }
    Ok(uses)
}
