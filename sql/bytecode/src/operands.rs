//! Control flow and data flow of the instructions of a compiled [program](super::programs).

use std::ops::Range;

use limbo_core::vdbe::BranchOffset;
use limbo_core::vdbe::insn::Insn;

use super::programs::address;

/// Returns the addresses that an instruction names as targets of jumps.
pub fn jump_targets(instruction: &Insn) -> impl Iterator<Item = usize> + use<> {
    branches(instruction).filter_map(address)
}

/// Like [`jump_targets`], including labels that are not resolved.
#[rustfmt::skip]
pub(crate) fn branches(instruction: &Insn) -> impl Iterator<Item = BranchOffset> + use<> {
    use Insn::{
        ColumnHasField, DecrJumpZero, Eq, Filter, FkIfZero, Found, Ge, Gosub, Goto, Gt, HashDistinct,
        HashGraceAdvancePartition, HashGraceInit, HashGraceLoadPartition, HashGraceNextProbe, HashNext,
        HashNextUnmatched, HashProbe, HashScanUnmatched, IdxGE, IdxGT, IdxLE, IdxLT, If, IfNeg, IfNot, IfNullRow,
        IfPos, IndexMethodQuery, Init, InitCoroutine, IsNull, IsType, Jump, Last, Le, Lt, MustBeInt, Ne, Next,
        NoConflict, NotExists, NotFound, NotNull, Once, Prev, Program, Rewind, RowSetRead, RowSetTest, SeekGE, SeekGT,
        SeekLE, SeekLT, SeekRowid, SequenceTest, SorterCompare, SorterNext, SorterSort, VFilter, VNext, Yield,
    };
    let targets = match *instruction {
        ColumnHasField { target_pc: to, .. } | DecrJumpZero { target_pc: to, .. } | Eq { target_pc: to, .. }
        | Filter { target_pc: to, .. } | FkIfZero { target_pc: to, .. } | Found { target_pc: to, .. }
        | Ge { target_pc: to, .. } | Gosub { target_pc: to, .. } | Goto { target_pc: to } | Gt { target_pc: to, .. }
        | HashGraceAdvancePartition { target_pc: to, .. } | HashGraceInit { target_pc: to, .. }
        | HashGraceLoadPartition { target_pc: to, .. } | HashGraceNextProbe { target_pc: to, .. }
        | HashNext { target_pc: to, .. } | HashNextUnmatched { target_pc: to, .. }
        | HashScanUnmatched { target_pc: to, .. } | IdxGE { target_pc: to, .. } | IdxGT { target_pc: to, .. }
        | IdxLE { target_pc: to, .. } | IdxLT { target_pc: to, .. } | If { target_pc: to, .. }
        | IfNeg { target_pc: to, .. } | IfNot { target_pc: to, .. } | IfNullRow { target_pc: to, .. }
        | IfPos { target_pc: to, .. } | IndexMethodQuery { pc_if_empty: to, .. } | Init { target_pc: to }
        | IsNull { target_pc: to, .. } | IsType { target_pc: to, .. } | Last { pc_if_empty: to, .. }
        | Le { target_pc: to, .. } | Lt { target_pc: to, .. } | MustBeInt { target_pc: Some(to), .. }
        | Ne { target_pc: to, .. } | Next { pc_if_next: to, .. } | NoConflict { target_pc: to, .. }
        | NotExists { target_pc: to, .. } | NotFound { target_pc: to, .. } | NotNull { target_pc: to, .. }
        | Once { target_pc_when_reentered: to } | Prev { pc_if_prev: to, .. } | Program { ignore_jump_target: to, .. }
        | Rewind { pc_if_empty: to, .. } | RowSetRead { pc_if_empty: to, .. } | RowSetTest { pc_if_found: to, .. }
        | SeekGE { target_pc: to, .. } | SeekGT { target_pc: to, .. } | SeekLE { target_pc: to, .. }
        | SeekLT { target_pc: to, .. } | SeekRowid { target_pc: to, .. } | SequenceTest { target_pc: to, .. }
        | SorterCompare { pc_when_nonequal: to, .. } | SorterNext { pc_if_next: to, .. }
        | SorterSort { pc_if_empty: to, .. } | VFilter { pc_if_empty: to, .. } | VNext { pc_if_next: to, .. }
        | Yield { end_offset: to, .. } => [Some(to), None, None],
        HashDistinct { ref data } => [Some(data.target_pc), None, None],
        HashProbe { target_pc: first, deferred_target_pc: second, .. }
        | InitCoroutine { jump_on_definition: first, start_offset: second, .. } => [Some(first), Some(second), None],
        Jump { target_pc_lt, target_pc_eq, target_pc_gt } => [target_pc_lt, target_pc_eq, target_pc_gt].map(Some),
        _ => [None; 3],
    };
    targets.into_iter().flatten()
}

/// Returns the registers that an instruction writes, if it can be part of an expression: apart from them it changes
/// nothing, and it moves no cursor.
#[rustfmt::skip]
pub fn expression_output(instruction: &Insn) -> Option<Range<usize>> {
    use Insn::{
        Add, Affinity, And, BitAnd, BitNot, BitOr, Blob, Cast, Column, ColumnRange, Concat, Copy, Divide, Eq, Function,
        Ge, Goto, Gt, IdxRowId, If, IfNot, IfNullRow, Integer, IsNull, IsTrue, Le, Lt, Multiply, Ne, Noop, Not,
        NotNull, Null, Or, Real, RealAffinity, Remainder, RowId, Sequence, ShiftLeft, ShiftRight, String8, Subtract,
        VColumn, Variable, ZeroOrNull,
    };
    let (first, count) = match *instruction {
        Add { dest, .. } | And { dest, .. } | BitAnd { dest, .. } | BitNot { dest, .. } | BitOr { dest, .. }
        | Blob { dest, .. } | Cast { reg: dest, .. } | Column { dest, .. } | Concat { dest, .. } | Divide { dest, .. }
        | Function { dest, .. } | IdxRowId { dest, .. } | IfNullRow { dest, .. } | Integer { dest, .. }
        | IsTrue { dest, .. } | Multiply { dest, .. } | Not { dest, .. } | Or { dest, .. } | Real { dest, .. }
        | RealAffinity { register: dest } | Remainder { dest, .. } | RowId { dest, .. }
        | Sequence { target_reg: dest, .. } | ShiftLeft { dest, .. } | ShiftRight { dest, .. } | String8 { dest, .. }
        | Subtract { dest, .. } | VColumn { dest, .. } | Variable { dest, .. } | ZeroOrNull { dest, .. } => (dest, 1),
        Affinity { start_reg, count, .. } => (start_reg, count.get()),
        ColumnRange { dest, ref defaults, .. } => (dest, defaults.len()),
        Copy { dst_reg, extra_amount, .. } => (dst_reg, extra_amount + 1),
        Null { dest, dest_end } => (dest, dest_end.map_or(1, |last| (last + 1).saturating_sub(dest))),
        Eq { .. } | Ge { .. } | Goto { .. } | Gt { .. } | If { .. } | IfNot { .. } | IsNull { .. } | Le { .. }
        | Lt { .. } | Ne { .. } | Noop | NotNull { .. } => (0, 0),
        _ => return None,
    };
    Some(first..first + count)
}
