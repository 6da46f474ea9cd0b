//! Compares the query plans of [programs](super::programs).

use std::mem::{Discriminant, discriminant};

use limbo_core::PreparedProgram;
use limbo_core::vdbe::insn::{Insn, RegisterOrLiteral};

use super::programs::instructions;

/// Whether two programs read the same tables and indexes, in the same order and in the same way.
pub fn are_same(one: &PreparedProgram, other: &PreparedProgram) -> bool {
    let accesses = |program| instructions(program).filter_map(access);
    accesses(one).eq(accesses(other))
}

/// The kind of an instruction that belongs to the plan, and the B-tree that it opens.
fn access(instruction: &Insn) -> Option<(Discriminant<Insn>, i64)> {
    let root_page = match instruction {
        Insn::OpenRead { root_page, .. }
        | Insn::OpenWrite {
            root_page: RegisterOrLiteral::Literal(root_page),
            ..
        } => *root_page,
        Insn::OpenEphemeral { .. }
        | Insn::OpenAutoindex { .. }
        | Insn::SorterOpen { .. }
        | Insn::HashBuild { .. }
        | Insn::InitCoroutine { .. }
        | Insn::VFilter { .. }
        | Insn::Count { .. }
        | Insn::Rewind { .. }
        | Insn::Last { .. }
        | Insn::Next { .. }
        | Insn::Prev { .. }
        | Insn::SeekRowid { .. }
        | Insn::SeekGE { .. }
        | Insn::SeekGT { .. }
        | Insn::SeekLE { .. }
        | Insn::SeekLT { .. }
        | Insn::IdxGE { .. }
        | Insn::IdxGT { .. }
        | Insn::IdxLE { .. }
        | Insn::IdxLT { .. } => 0,
        _ => return None,
    };
    Some((discriminant(instruction), root_page))
}
