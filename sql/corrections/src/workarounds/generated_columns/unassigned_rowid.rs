//! NEW in a BEFORE INSERT trigger, where a generated column depends on a rowid that is not assigned yet.
//!
//! ```sql
//! CREATE TABLE t(id INTEGER PRIMARY KEY, n, code AS ('T' || id));
//! CREATE TRIGGER r BEFORE INSERT ON t BEGIN INSERT INTO log VALUES (NEW.code); END;
//! INSERT INTO t(n) VALUES (1);    -- T-1
//! ```
//!
//! The engine computes the generated columns first, and only then sets the rowid to -1. Each use of the rowid there is a
//! copy of its register, and is changed to yield the value that the trigger sees.

use ferrolite_sql_bytecode::instructions::{copy_at, numbered};
use ferrolite_sql_bytecode::programs::{self, at};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{TriggerEvent, TriggerTime};

use super::new_rowid::rowid_uses;
use super::{RowWrite, fired, row_writes};

/// An instruction that copies the rowid for a generated column.
struct Use {
    address: usize,
    rowid: usize,
    dest: usize,
    /// The statement gives the rowid a value, which may be NULL.
    is_given: bool,
}

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    row_writes(program).any(|write| has_before_trigger(program, &write))
}

/// Whether a BEFORE INSERT trigger runs before a write, in the same command.
fn has_before_trigger(program: &PreparedProgram, write: &RowWrite) -> bool {
    let before = numbered(program)
        .take(write.address)
        .rev()
        .map(|(_, it)| it);
    let of_command = before.take_while(|it| !matches!(it, Insn::ResetCount));
    let mut triggers = of_command.filter_map(|it| fired(it, &write.table));
    triggers.any(|it| it.event == TriggerEvent::Insert && it.time == TriggerTime::Before)
}

/// Returns `None` if a trigger needs the rowid, and the place that sets it to -1 is not found.
fn uses(program: &PreparedProgram) -> Result<Option<Vec<Use>>> {
    let mut uses = Vec::new();
    for write in row_writes(program) {
        let rowid = write.rowid;
        let Some(unassigned) = (1..write.address).rfind(|&address| {
            matches!(at(program, address), Some(&Insn::Integer { value: -1, dest }) if dest == rowid)
                && matches!(at(program, address + 1), Some(Insn::ResetOnce { .. }))
        }) else {
            let is_insert = numbered(program).any(|(_, it)| matches!(it, Insn::NewRowid { rowid_reg, .. } if *rowid_reg == rowid));
            if is_insert && has_before_trigger(program, &write) && rowid_uses(&write.table)? > 0 {
                return Ok(None);
            }
            continue;
        };
        let is_given =
            matches!(at(program, unassigned - 1), Some(&Insn::NotNull { reg, .. }) if reg == rowid);
        // A given rowid is saved before it is tested.
        let end = unassigned.saturating_sub(if is_given { 2 } else { 0 });
        let of_row = numbered(program).take(end).rev().take_while(|(_, it)| {
            !matches!(
                it,
                Insn::Yield { .. } | Insn::Rewind { .. } | Insn::OpenWrite { .. }
            )
        });
        uses.extend(of_row.filter_map(|(address, _)| {
            let (source, dest) = copy_at(program, address)?;
            (source == rowid).then_some(Use {
                address,
                rowid,
                dest,
                is_given,
            })
        }));
    }
    Ok(Some(uses))
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let Some(uses) = uses(program)? else {
        return Ok(Recognition::Failed);
    };
    for Use {
        address,
        rowid,
        dest,
        is_given,
    } in uses
    {
        let unassigned = Insn::Integer { value: -1, dest };
        if !is_given {
            programs::replace(program, address, unassigned)?;
            continue;
        }
        let start = programs::len(program);
        let copy = programs::replace(program, address, programs::goto(start))?;
        let convert = programs::target(start + 3);
        let block = [
            copy,
            Insn::NotNull {
                reg: rowid,
                target_pc: convert,
            },
            unassigned,
            Insn::MustBeInt {
                reg: dest,
                target_pc: None,
            },
            programs::goto(address + 1),
        ];
        programs::append(program, block);
    }
    Ok(Recognition::Complete)
}
