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

use limbo_core::schema::BTreeTable;
use limbo_core::vdbe::insn::Insn;
use limbo_core::{PreparedProgram, WalkControl, walk_expr_mut};
use turso_parser::ast::Expr;

use super::{RowWrite, row_writes};
use crate::ast::visit::Result;
use crate::engine::instructions::{copy_at, is_action, numbered, redirect_copy};
use crate::engine::programs::at;

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    row_writes(program).any(|write| old_rowid(program, &write).is_some())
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

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    for write in row_writes(program).collect::<Vec<_>>() {
        let Some(old) = old_rowid(program, &write) else {
            continue;
        };
        let after = || numbered(program).skip(write.address);
        let is_trigger = |it: &Insn| matches!(it, Insn::Program { .. }) && !is_action(it);
        let Some((trigger, _)) = after().find(|(_, it)| is_trigger(it)) else {
            continue;
        };
        // The foreign key actions come first, and need the old rowid. So may the trigger's condition, which comes last.
        let action = after()
            .take(trigger - write.address)
            .rfind(|(_, it)| is_action(it));
        let start = action.map_or(write.address, |(address, _)| address);
        let copies = (start..trigger)
            .filter(|address| copy_at(program, *address).is_some_and(|(source, _)| source == old));
        for copy in copies.take(rowid_uses(&write.table)?).collect::<Vec<_>>() {
            redirect_copy(program, copy, write.rowid);
        }
    }
    Ok(())
}

/// How often the generated columns of a table name its rowid.
fn rowid_uses(table: &BTreeTable) -> Result<usize> {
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
