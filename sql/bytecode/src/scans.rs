//! Detection of full scans in a compiled [program](super::programs).

use limbo_core::PreparedProgram;
use limbo_core::vdbe::insn::Insn;

use super::instructions::{index_of, numbered, table_of};
use super::programs::{self, at};

/// Whether a program, or one that it calls, reads a stored table or index from one end without a bound.
pub fn has_full_scan(program: &PreparedProgram) -> bool {
    programs::any(program, &|program| {
        let mut scanned =
            numbered(program).filter_map(|(address, _)| scanned_cursor(program, address));
        scanned.any(|cursor| is_stored(program, cursor))
    })
}

/// The cursor whose full scan the instruction at an address belongs to.
fn scanned_cursor(program: &PreparedProgram, address: usize) -> Option<usize> {
    let before = |distance| at(program, address.checked_sub(distance)?);
    match at(program, address)? {
        Insn::Next {
            cursor_id,
            fullscan: true,
            ..
        }
        | Insn::Prev {
            cursor_id,
            fullscan: true,
            ..
        } => {
            // `min()` or `max()` of an indexed column leaves the loop after its first value.
            let leaves = matches!(
                (before(2), before(1)),
                (Some(Insn::AggStep { .. }), Some(Insn::Goto { .. }))
            );
            (!leaves).then_some(*cursor_id)
        }
        Insn::Rewind { cursor_id, .. } if matches!(before(1), Some(Insn::OpenAutoindex { .. })) => {
            Some(*cursor_id)
        }
        Insn::Count { cursor_id, .. } => Some(*cursor_id),
        Insn::HashBuild { data } => Some(data.cursor_id),
        _ => None,
    }
}

/// Whether a cursor reads stored rows, rather than an intermediate result.
fn is_stored(program: &PreparedProgram, cursor: usize) -> bool {
    table_of(program, cursor).is_some_and(|table| table.root_page != 0)
        || index_of(program, cursor).is_some_and(|index| !index.ephemeral)
}
