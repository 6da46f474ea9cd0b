//! Helpers for recognizing and changing the instructions of a compiled [program](super::programs).

use std::sync::Arc;

use limbo_core::PreparedProgram;
use limbo_core::schema::{BTreeTable, Index};
use limbo_core::types::KeyInfo;
use limbo_core::vdbe::BranchOffset;
use limbo_core::vdbe::builder::CursorType;
use limbo_core::vdbe::insn::{Insn, SorterOpenData, Subprogram};

use super::programs::{at, target};

/// Returns the instructions of a program with their addresses.
#[inline]
pub fn numbered(
    program: &PreparedProgram,
) -> impl DoubleEndedIterator<Item = (usize, &Insn)> + ExactSizeIterator {
    program.insns.iter().map(|(it, _)| it).enumerate()
}

pub fn at_mut(program: &mut PreparedProgram, address: usize) -> Option<&mut Insn> {
    program.insns.get_mut(address).map(|(it, _)| it)
}

/// Allocates a cursor.
pub fn add_cursor(program: &mut PreparedProgram, kind: CursorType) -> usize {
    program.cursor_ref.push((None, kind));
    program.cursor_ref.len() - 1
}

/// Returns the table of a cursor.
#[inline]
pub fn table_of(program: &PreparedProgram, cursor: usize) -> Option<&Arc<BTreeTable>> {
    match program.cursor_ref.get(cursor)? {
        (_, CursorType::BTreeTable(table)) => Some(table),
        _ => None,
    }
}

/// Returns the index of a cursor.
#[inline]
pub fn index_of(program: &PreparedProgram, cursor: usize) -> Option<&Arc<Index>> {
    match program.cursor_ref.get(cursor)? {
        (_, CursorType::BTreeIndex(index)) => Some(index),
        _ => None,
    }
}

/// Returns the source and the destination of the instruction at an address, if it copies one register.
pub fn copy_at(program: &PreparedProgram, address: usize) -> Option<(usize, usize)> {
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
pub fn redirect_copy(program: &mut PreparedProgram, address: usize, source: usize) {
    if let Some(Insn::Copy { src_reg, .. }) = at_mut(program, address) {
        *src_reg = source;
    }
}

/// Whether an instruction calls a foreign key action.
pub fn is_action(instruction: &Insn) -> bool {
    match instruction {
        Insn::Program { program, .. } => match program {
            Subprogram::PreparedProgram(called) => called.trigger.is_none(),
            Subprogram::Pending(_) => true,
        },
        _ => false,
    }
}

/// Whether a program is a trigger or a foreign key action.
#[inline]
pub fn is_called(program: &PreparedProgram) -> bool {
    program.is_subprogram || program.trigger.is_some()
}

/// Builds the instruction that stores an integer in a register.
pub fn integer(value: i64, dest: usize) -> Insn {
    Insn::Integer { value, dest }
}

/// Builds the instruction that copies `count` registers, of which there must be at least one.
pub fn copy(src_reg: usize, dst_reg: usize, count: usize) -> Insn {
    Insn::Copy {
        src_reg,
        dst_reg,
        extra_amount: count - 1,
    }
}

/// Builds the instruction that stores NULL in a register.
pub fn set_null(dest: usize) -> Insn {
    Insn::Null {
        dest,
        dest_end: None,
    }
}

/// Builds the instruction that reads a column without a default value.
pub fn read_column(cursor_id: usize, column: usize, dest: usize) -> Insn {
    Insn::Column {
        cursor_id,
        column,
        dest,
        default: None,
    }
}

/// Builds a jump that is taken if a register is NULL.
pub fn if_null(reg: usize, target_pc: BranchOffset) -> Insn {
    Insn::IsNull { reg, target_pc }
}

/// Builds a jump that is taken if a register is true.
pub fn if_true(reg: usize, target_pc: BranchOffset) -> Insn {
    Insn::If {
        reg,
        target_pc,
        jump_if_null: false,
    }
}

/// Builds a jump that is taken if a register is false or NULL.
pub fn if_false(reg: usize, target_pc: BranchOffset) -> Insn {
    Insn::IfNot {
        reg,
        target_pc,
        jump_if_null: true,
    }
}

/// Builds a jump that is taken if a counter is positive, and then decrements it.
pub fn if_positive(reg: usize, target_pc: BranchOffset) -> Insn {
    Insn::IfPos {
        reg,
        target_pc,
        decrement_by: 1,
    }
}

/// Builds the comparison of two runs of registers, each with one register for each key.
pub fn compare_keys(start_reg_a: usize, start_reg_b: usize, key_info: Vec<KeyInfo>) -> Insn {
    Insn::Compare {
        start_reg_a,
        start_reg_b,
        count: key_info.len(),
        key_info,
    }
}

/// Builds the jump that follows `Compare`.
pub fn jump(less: usize, equal: usize, greater: usize) -> Insn {
    Insn::Jump {
        target_pc_lt: target(less),
        target_pc_eq: target(equal),
        target_pc_gt: target(greater),
    }
}

/// Returns how a sorter compares each of its keys.
pub fn key_info(sorter: &SorterOpenData) -> Vec<KeyInfo> {
    let keys = sorter.order_collations_nulls.iter();
    let keys = keys.map(|&(sort_order, collation, nulls_order)| KeyInfo {
        sort_order,
        collation,
        nulls_order,
    });
    keys.collect()
}

/// Builds the instruction that fails with one of SQLite's result codes.
pub fn halt(code: u32, description: String) -> Insn {
    Insn::Halt {
        constraint_info: None,
        err_code: code as usize,
        description,
        on_error: None,
        description_reg: None,
    }
}

/// Whether a cursor is on the set in which a RIGHT or FULL JOIN records its matched rows.
pub fn holds_matches(cursor: &CursorType) -> bool {
    matches!(cursor, CursorType::BTreeIndex(index) if index.ephemeral && index.name.starts_with("right_join_matches_"))
}

/// Converts a register number or a count for the instructions that have 32 bits for it. No program needs more.
pub fn narrow(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}
