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

use limbo_core::PreparedProgram;
use limbo_core::vdbe::insn::Insn;

use super::row_writes;
use crate::ast::visit::Result;
use crate::engine::instructions::{copy_at, numbered};
use crate::engine::programs::{self, at};

/// An instruction that copies the rowid for a generated column.
struct Use {
    address: usize,
    rowid: usize,
    dest: usize,
    /// The statement gives the rowid a value, which may be NULL.
    is_given: bool,
}

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    !uses(program).is_empty()
}

fn uses(program: &PreparedProgram) -> Vec<Use> {
    let mut uses = Vec::new();
    for write in row_writes(program) {
        let rowid = write.rowid;
        let Some(unassigned) = (1..write.address).rfind(|&address| {
            matches!(at(program, address), Some(&Insn::Integer { value: -1, dest }) if dest == rowid)
                && matches!(at(program, address + 1), Some(Insn::ResetOnce { .. }))
        }) else {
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
    uses
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    for Use {
        address,
        rowid,
        dest,
        is_given,
    } in uses(program)
    {
        let unassigned = Insn::Integer { value: -1, dest };
        if !is_given {
            programs::replace(program, address, unassigned)?;
            continue;
        }
        let start = program.insns.len();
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
    Ok(())
}
