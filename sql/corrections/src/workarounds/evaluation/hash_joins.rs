//! Detects the hash joins that the engine compiles incorrectly. The remedy for all is a [plan without them](super::safe_plan).

use std::collections::HashSet;

use ferrolite_sql_bytecode::instructions::{index_of, numbered};
use ferrolite_sql_bytecode::programs::{self, address, instructions};
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use limbo_core::schema::EXPR_INDEX_SENTINEL;

use crate::workarounds::queries::right_join_cursors::positioned;

pub(super) fn has_faulty(program: &PreparedProgram) -> bool {
    instructions(program).any(|it| matches!(it, Insn::HashProbeInit { .. }))
        && (abandons_unmatched_rows(program)
            || reads_finished_index(program)
            || reads_unpositioned_index(program)
            || shares_table(program)
            || keeps_stale_table(program))
}

/// Whether the subroutine for an unmatched row of a hash join may not return. An EXISTS that has become a join leaves it for an outer loop.
fn abandons_unmatched_rows(program: &PreparedProgram) -> bool {
    let mut pairs = instructions(program).zip(instructions(program).skip(1));
    pairs.any(|pair| {
        let (
            &Insn::Gosub {
                target_pc,
                return_reg: own,
            },
            Insn::HashNextUnmatched { .. },
        ) = pair
        else {
            return false;
        };
        let mut furthest = None;
        for (here, instruction) in numbered(program).skip(address(target_pc).unwrap_or(0)) {
            match *instruction {
                Insn::Goto { target_pc } => furthest = furthest.max(address(target_pc)),
                Insn::Return { return_reg, .. } if return_reg == own => {
                    return furthest > Some(here);
                }
                _ => {}
            }
        }
        false
    })
}

/// Whether a hash join takes an expression from an index whose loop has ended with the join's materialized input.
fn reads_finished_index(program: &PreparedProgram) -> bool {
    let (mut opened, mut finished) = (Vec::new(), Vec::new());
    instructions(program).any(|instruction| {
        match instruction {
            Insn::OpenRead { cursor_id, .. } => {
                finished.retain(|it| it != cursor_id);
                opened.push(*cursor_id);
            }
            Insn::Insert { table_name, .. } if table_name.starts_with("hash_build_input") => {
                finished.append(&mut opened)
            }
            Insn::Column { cursor_id, .. } | Insn::ColumnRange { cursor_id, .. }
                if finished.contains(cursor_id) =>
            {
                return index_of(program, *cursor_id)
                    .is_some_and(|index| index.columns.iter().any(|it| it.expr.is_some()));
            }
            _ => {}
        }
        false
    })
}

/// Whether an expression of the build side is read from an index that the engine had chosen before it chose the hash join.
fn reads_unpositioned_index(program: &PreparedProgram) -> bool {
    let table = |cursor: usize| programs::table_reference(program, cursor);
    let is_built = |own| {
        instructions(program)
            .any(|it| matches!(it, Insn::HashBuild { data } if table(data.cursor_id) == Some(own)))
    };
    instructions(program).any(|instruction| {
        let (cursor, first, count) = match *instruction {
            Insn::Column {
                cursor_id, column, ..
            } => (cursor_id, column, 1),
            Insn::ColumnRange {
                cursor_id,
                start_column,
                ref defaults,
                ..
            } => (cursor_id, start_column, defaults.len()),
            _ => return false,
        };
        let columns = index_of(program, cursor)
            .into_iter()
            .flat_map(|it| &it.columns);
        columns
            .skip(first)
            .take(count)
            .any(|it| it.pos_in_table == EXPR_INDEX_SENTINEL)
            && table(cursor).is_some_and(is_built)
            && !instructions(program).any(|it| positioned(it) == Some(cursor))
    })
}

/// Whether two copies of a subquery use one hash table. The engine compiles the WHERE of a RIGHT or FULL JOIN again for the
/// unmatched rows. That copy probes a table which may never have been built, or replaces the rows that the first one needs.
fn shares_table(program: &PreparedProgram) -> bool {
    let mut pairs = instructions(program).zip(instructions(program).skip(1));
    let has_unmatched_rows =
        pairs.any(|it| matches!(it, (Insn::Filter { .. }, Insn::Found { .. })));
    let mut probed = HashSet::new();
    instructions(program).any(|instruction| match *instruction {
        Insn::HashBuildFinalize { hash_table_id } => {
            probed.remove(&hash_table_id) && has_unmatched_rows
        }
        Insn::HashProbeInit { hash_table_id } => !probed.insert(hash_table_id),
        _ => false,
    })
}

/// Whether a hash table is built again without being discarded, as in the WHEN of a trigger. The engine then panics.
fn keeps_stale_table(program: &PreparedProgram) -> bool {
    let mut reset_until = None;
    numbered(program).any(|(here, instruction)| {
        if let Insn::ResetOnce { region_end } = *instruction {
            reset_until = reset_until.max(address(region_end));
        }
        !program.readonly
            && Some(here) < reset_until
            && matches!(instruction, Insn::HashBuildFinalize { .. })
    })
}
