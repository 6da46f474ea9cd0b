//! NEW in a BEFORE trigger: the rowid and the columns of a STRICT table are already converted to their types.
//!
//! ```sql
//! CREATE TRIGGER g BEFORE INSERT ON t BEGIN INSERT INTO log VALUES (typeof(NEW.id)); END;
//! INSERT INTO t(id) VALUES ('7');    -- integer
//! ```
//!
//! The engine converts them after the triggers have run. The instructions that do so are repeated before the triggers.
//! Generated columns are computed earlier still, so each column is also converted where they copy it.

use std::collections::BTreeMap;

use ferrolite_sql_bytecode::instructions::{copy_at, numbered};
use ferrolite_sql_bytecode::programs::{address, at, goto};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use turso_parser::ast::{TriggerEvent, TriggerTime};

use super::editor::{Editor, Firing, firings};
use crate::workarounds::generated_columns::upsert_affinity::conversion;

pub(super) fn is_needed(program: &PreparedProgram) -> bool {
    given_rowids(program).next().is_some()
        || type_checks(program).next().is_some()
        || has_unknown_test(program)
}

/// Whether a register that is set to -1 is tested just before a trigger fires, but not in the known sequence.
fn has_unknown_test(program: &PreparedProgram) -> bool {
    let tests = numbered(program).filter(|(_, instruction)| {
        matches!(instruction, Insn::NotNull { reg, target_pc }
            if matches!(address(*target_pc).and_then(|it| at(program, it)), Some(Insn::ResetOnce { .. }))
                && numbered(program).any(|(_, it)| matches!(it, Insn::Integer { value: -1, dest } if dest == reg)))
    });
    tests.count() > given_rowids(program).count()
}

pub(super) fn edit(editor: &mut Editor<'_>) -> Recognition {
    let original = editor.original;
    for (test, reg) in given_rowids(original) {
        let convert = Insn::MustBeInt {
            reg,
            target_pc: None,
        };
        let target_pc = editor.append([convert, goto(test + 2)]);
        editor.set(test, Insn::NotNull { reg, target_pc });
    }
    let mut conversions = BTreeMap::new();
    for (firing, check) in type_checks(original) {
        let affinities: BTreeMap<usize, char> = check.iter().flat_map(source_affinities).collect();
        conversions.extend((0..firing.start).filter_map(|address| {
            let (source, _) = copy_at(original, address)?;
            Some((address, (source, *affinities.get(&source)?)))
        }));
        editor.before_firing(firing, check);
    }
    for (address, register) in conversions {
        editor.before(address, [conversion(register)]);
    }
    Recognition::complete_if(!has_unknown_test(original))
}

/// For the type check of a table with generated columns, returns the register and the affinity of each typed column.
fn source_affinities(instruction: &Insn) -> Vec<(usize, char)> {
    match instruction {
        Insn::TypeCheck {
            start_reg,
            table_reference: table,
            ..
        } if table.has_virtual_columns => {
            let stored = (*start_reg..).zip(table.columns().iter().filter(|it| !it.is_generated()));
            let typed = stored.filter(|(_, it)| it.strict_value_type().is_some());
            typed
                .map(|(register, it)| (register, it.affinity().aff_mask()))
                .collect()
        }
        _ => Vec::new(),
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
fn type_checks(program: &PreparedProgram) -> impl Iterator<Item = (Firing, Vec<Insn>)> {
    firings(program).filter_map(|firing| {
        let trigger = firing.trigger(program)?;
        if trigger.time != TriggerTime::Before || trigger.event == TriggerEvent::Delete {
            return None;
        }
        let is_check = |it: &Insn| matches!(it, Insn::TypeCheck { .. });
        let later = numbered(program).skip(firing.end);
        let mut of_row = later.take_while(|(_, instruction)| match instruction {
            Insn::Insert { table_name, .. } => {
                !table_name.eq_ignore_ascii_case(&trigger.table_name)
            }
            _ => !matches!(instruction, Insn::ResetCount),
        });
        of_row.find_map(|(here, instruction)| {
            let block = detour(program, here).unwrap_or_else(|| vec![instruction]);
            let has_check = block.iter().any(|it| is_check(it));
            has_check.then(|| (firing, block.into_iter().cloned().collect()))
        })
    })
}

/// Returns the instructions that an earlier edit runs in place of the one at an address.
fn detour(program: &PreparedProgram, here: usize) -> Option<Vec<&Insn>> {
    let jump = |instruction: &Insn| match *instruction {
        Insn::Goto { target_pc } => address(target_pc),
        _ => None,
    };
    let start = jump(at(program, here)?)?;
    let rest = (start..).map_while(|it| at(program, it));
    let block: Vec<&Insn> = rest.take_while(|it| jump(it).is_none()).collect();
    let back = jump(at(program, start + block.len())?)?;
    (start > here && back == here + 1).then_some(block)
}
