//! Helpers for recognizing and changing the instructions of a compiled [program](super::programs).

use std::sync::Arc;

use limbo_core::PreparedProgram;
use limbo_core::schema::{BTreeTable, Index};
use limbo_core::types::KeyInfo;
use limbo_core::vdbe::builder::CursorType;
use limbo_core::vdbe::insn::{Insn, SorterOpenData, Subprogram};

use super::programs::{at, target};

/// Returns the instructions of a program with their addresses.
pub(crate) fn numbered(
    program: &PreparedProgram,
) -> impl DoubleEndedIterator<Item = (usize, &Insn)> + ExactSizeIterator {
    program.insns.iter().map(|(it, _)| it).enumerate()
}

pub(crate) fn at_mut(program: &mut PreparedProgram, address: usize) -> Option<&mut Insn> {
    program.insns.get_mut(address).map(|(it, _)| it)
}

/// Allocates a cursor.
pub(crate) fn add_cursor(program: &mut PreparedProgram, kind: CursorType) -> usize {
    program.cursor_ref.push((None, kind));
    program.cursor_ref.len() - 1
}

/// Returns the table of a cursor.
pub(crate) fn table_of(program: &PreparedProgram, cursor: usize) -> Option<&Arc<BTreeTable>> {
    match program.cursor_ref.get(cursor)? {
        (_, CursorType::BTreeTable(table)) => Some(table),
        _ => None,
    }
}

/// Returns the index of a cursor.
pub(crate) fn index_of(program: &PreparedProgram, cursor: usize) -> Option<&Arc<Index>> {
    match program.cursor_ref.get(cursor)? {
        (_, CursorType::BTreeIndex(index)) => Some(index),
        _ => None,
    }
}

/// Returns the source and the destination of the instruction at an address, if it copies one register.
pub(crate) fn copy_at(program: &PreparedProgram, address: usize) -> Option<(usize, usize)> {
    match *at(program, address)? {
        Insn::Copy {
            src_reg,
            dst_reg,
            extra_amount: 0,
        } => Some((src_reg, dst_reg)),
        _ => None,
    }
}

/// Makes the `Copy` at an address read another register.
pub(crate) fn redirect_copy(program: &mut PreparedProgram, address: usize, source: usize) {
    if let Some(Insn::Copy { src_reg, .. }) = at_mut(program, address) {
        *src_reg = source;
    }
}

/// Whether an instruction calls a foreign key action.
pub(crate) fn is_action(instruction: &Insn) -> bool {
    match instruction {
        Insn::Program { program, .. } => match program {
            Subprogram::PreparedProgram(called) => called.trigger.is_none(),
            Subprogram::Pending(_) => true,
        },
        _ => false,
    }
}

/// Whether a program is a trigger or a foreign key action.
pub(crate) fn is_called(program: &PreparedProgram) -> bool {
    program.is_subprogram || program.trigger.is_some()
}

/// Builds the instruction that stores an integer in a register.
pub(crate) fn integer(value: i64, dest: usize) -> Insn {
    Insn::Integer { value, dest }
}

/// Builds the instruction that copies `count` registers, of which there must be at least one.
pub(crate) fn copy(src_reg: usize, dst_reg: usize, count: usize) -> Insn {
    Insn::Copy {
        src_reg,
        dst_reg,
        extra_amount: count - 1,
    }
}

/// Builds the jump that follows `Compare`.
pub(crate) fn jump(less: usize, equal: usize, greater: usize) -> Insn {
    Insn::Jump {
        target_pc_lt: target(less),
        target_pc_eq: target(equal),
        target_pc_gt: target(greater),
    }
}

/// Returns how a sorter compares each of its keys.
pub(crate) fn key_info(sorter: &SorterOpenData) -> Vec<KeyInfo> {
    let keys = sorter.order_collations_nulls.iter();
    let keys = keys.map(|&(sort_order, collation, nulls_order)| KeyInfo {
        sort_order,
        collation,
        nulls_order,
    });
    keys.collect()
}

/// Builds the instruction that fails with one of SQLite's result codes.
pub(crate) fn halt(code: u32, description: String) -> Insn {
    Insn::Halt {
        constraint_info: None,
        err_code: code as usize,
        description,
        on_error: None,
        description_reg: None,
    }
}
