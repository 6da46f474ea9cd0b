//! Builders of the instructions that position a cursor at a key, or compare its position with one.

use limbo_core::vdbe::BranchOffset;
use limbo_core::vdbe::insn::Insn;

use super::programs::target;

/// The leading columns of a key, in consecutive registers.
#[derive(Debug, Clone, Copy)]
pub struct Bound {
    pub register: usize,
    pub count: usize,
    /// A row with this key counts as being at or beyond the bound.
    pub is_inclusive: bool,
}

impl Bound {
    /// Finds the first row at or beyond the bound in the given direction, and jumps to `if_none` if there is none.
    pub fn seek(self, cursor_id: usize, is_index: bool, is_forward: bool, if_none: usize) -> Insn {
        let (start_reg, num_regs, target_pc) = (self.register, self.count, target(if_none));
        let (eq_only, null_matching_mask) = (false, Default::default());
        match (is_forward, self.is_inclusive) {
            (true, true) => Insn::SeekGE {
                is_index,
                cursor_id,
                start_reg,
                num_regs,
                target_pc,
                eq_only,
                null_matching_mask,
            },
            (true, false) => Insn::SeekGT {
                is_index,
                cursor_id,
                start_reg,
                num_regs,
                target_pc,
            },
            (false, true) => Insn::SeekLE {
                is_index,
                cursor_id,
                start_reg,
                num_regs,
                target_pc,
                eq_only,
                null_matching_mask,
            },
            (false, false) => Insn::SeekLT {
                is_index,
                cursor_id,
                start_reg,
                num_regs,
                target_pc,
            },
        }
    }

    /// Jumps to `address` if the cursor of an index is at or beyond the bound in the given direction.
    pub fn if_reached(self, cursor_id: usize, is_forward: bool, address: usize) -> Insn {
        let (start_reg, num_regs, target_pc) = (self.register, self.count, target(address));
        match (is_forward, self.is_inclusive) {
            (true, true) => Insn::IdxGE {
                cursor_id,
                start_reg,
                num_regs,
                target_pc,
            },
            (true, false) => Insn::IdxGT {
                cursor_id,
                start_reg,
                num_regs,
                target_pc,
            },
            (false, true) => Insn::IdxLE {
                cursor_id,
                start_reg,
                num_regs,
                target_pc,
            },
            (false, false) => Insn::IdxLT {
                cursor_id,
                start_reg,
                num_regs,
                target_pc,
            },
        }
    }

    /// Jumps to `address` if the cursor of an index has left a range that ends at the bound.
    pub fn if_passed(self, cursor_id: usize, is_forward: bool, address: usize) -> Insn {
        let is_inclusive = !self.is_inclusive;
        Self {
            is_inclusive,
            ..self
        }
        .if_reached(cursor_id, is_forward, address)
    }
}

/// Moves a cursor to the next row in the given direction, and jumps to `if_found` if there is one.
pub fn advance(
    cursor_id: usize,
    is_index: bool,
    is_forward: bool,
    fullscan: bool,
    if_found: usize,
) -> Insn {
    match is_forward {
        true => Insn::Next {
            cursor_id,
            pc_if_next: target(if_found),
            fullscan,
            is_index,
        },
        false => Insn::Prev {
            cursor_id,
            pc_if_prev: target(if_found),
            fullscan,
            is_index,
        },
    }
}

/// Moves a cursor to its first row in the given direction, and jumps if there is none.
pub fn first_row(cursor_id: usize, is_forward: bool, pc_if_empty: BranchOffset) -> Insn {
    match is_forward {
        true => Insn::Rewind {
            cursor_id,
            pc_if_empty,
        },
        false => Insn::Last {
            cursor_id,
            pc_if_empty,
        },
    }
}
