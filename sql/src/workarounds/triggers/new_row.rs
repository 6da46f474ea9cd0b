//! NEW in a BEFORE trigger: the rowid and the columns of a STRICT table are already converted to their types.
//!
//! ```sql
//! CREATE TRIGGER g BEFORE INSERT ON t BEGIN INSERT INTO log VALUES (typeof(NEW.id)); END;
//! INSERT INTO t(id) VALUES ('7');    -- integer
//! ```
//!
//! The engine converts them after the triggers have run. The instructions that do so are repeated before the triggers.

use limbo_core::PreparedProgram;
use limbo_core::vdbe::insn::Insn;
use turso_parser::ast::{TriggerEvent, TriggerTime};

use super::editor::{Editor, Firing, firings};
use crate::engine::instructions::numbered;
use crate::engine::programs::{address, at, goto};

pub(super) fn is_needed(program: &PreparedProgram) -> bool {
    given_rowids(program).next().is_some() || type_checks(program).next().is_some()
}

pub(super) fn edit(editor: &mut Editor<'_>) {
    let original = editor.original;
    for (test, reg) in given_rowids(original) {
        let convert = Insn::MustBeInt {
            reg,
            target_pc: None,
        };
        let target_pc = editor.append([convert, goto(test + 2)]);
        editor.set(test, Insn::NotNull { reg, target_pc });
    }
    for (firing, check) in type_checks(original) {
        editor.before_firing(firing, [check.clone()]);
    }
}

/// Finds the tests that replace a NULL rowid with -1 for BEFORE INSERT triggers. Returns their addresses and registers.
fn given_rowids(program: &PreparedProgram) -> impl Iterator<Item = (usize, usize)> {
    firings(program).filter_map(|firing| {
        let test = firing.start.checked_sub(2)?;
        match (at(program, test)?, at(program, test + 1)?) {
            (Insn::NotNull { reg, target_pc }, Insn::Integer { value: -1, dest })
                if reg == dest && address(*target_pc) == Some(firing.start) =>
            {
                Some((test, *reg))
            }
            _ => None,
        }
    })
}

/// Finds the BEFORE triggers of STRICT tables, each with the first type check of the new row.
fn type_checks(program: &PreparedProgram) -> impl Iterator<Item = (Firing, &Insn)> {
    firings(program).filter_map(|firing| {
        let trigger = firing.trigger(program)?;
        if trigger.time != TriggerTime::Before || trigger.event == TriggerEvent::Delete {
            return None;
        }
        let mut later = numbered(program).skip(firing.end);
        let (_, next) = later.find(|(_, instruction)| match instruction {
            Insn::TypeCheck { .. } => true,
            Insn::Insert { table_name, .. } => table_name.eq_ignore_ascii_case(&trigger.table_name),
            _ => matches!(instruction, Insn::ResetCount),
        })?;
        matches!(next, Insn::TypeCheck { .. }).then_some((firing, next))
    })
}
