//! Regions of a program that compute a value in advance: subqueries, and constant expressions.
//!
//! They are found in the engine's own layout. Their [data flow](dataflow) then serves two purposes: it proves that a subquery's
//! result is [current](has_stale_read) wherever it is read, and it lets a region [run on first use](first_use).

mod dataflow;
pub mod first_use;
mod graph;

use std::collections::{BTreeSet, HashMap};
use std::ops::Range;

use limbo_core::PreparedProgram;
use limbo_core::vdbe::insn::Insn;

use crate::instructions::{holds_matches, index_of, numbered};
use crate::operands::branches;
use crate::probes::holds_rows;
use crate::programs::{self, address, at, instructions};
use dataflow::Dataflow;

/// Code that is entered only at its start, and left only at its end.
#[derive(Debug, Clone)]
pub struct Region {
    pub code: Range<usize>,
    /// Set if the code ends with a `Return`, so that it can be called.
    return_register: Option<usize>,
    /// It runs whenever it is reached, and not only the first time.
    repeats: bool,
}

/// Returns the subqueries of the expressions in an unedited program, in the order of their addresses.
pub fn subqueries(program: &PreparedProgram) -> Vec<Region> {
    let (mut open, mut found) = (HashMap::new(), Vec::new());
    for ((before, previous), instruction) in numbered(program).zip(instructions(program).skip(1)) {
        match (previous, instruction) {
            (_, &Insn::BeginSubrtn { dest, .. }) => {
                open.insert(dest, (before + 2, !matches!(previous, Insn::Once { .. })));
            }
            (_, &Insn::Return { return_reg, .. }) => {
                found.extend(open.remove(&return_reg).map(|(start, repeats)| Region {
                    code: start..before + 2,
                    return_register: Some(return_reg),
                    repeats,
                }));
            }
            (
                &Insn::Once {
                    target_pc_when_reentered: end,
                },
                &Insn::OpenEphemeral { cursor_id, .. },
            ) if index_of(program, cursor_id).is_some_and(|it| holds_rows(it)) => {
                found.extend(address(end).map(|end| Region::once(before + 1..end)));
            }
            // The body of a RIGHT JOIN is a subroutine too, which is called for the unmatched rows.
            (&Insn::Found { cursor_id, .. }, &Insn::Gosub { return_reg, .. })
                if programs::cursor(program, cursor_id).is_some_and(holds_matches) =>
            {
                found.retain(|it| it.return_register != Some(return_reg));
            }
            _ => {}
        }
    }
    found.sort_unstable_by_key(|it| it.code.start);
    found
}

/// Returns the constant expressions that the engine has moved from behind a branch to the start of an unedited program.
pub fn constants(program: &PreparedProgram) -> impl Iterator<Item = Region> {
    let mut start = match at(program, 0) {
        Some(&Insn::Init { target_pc }) => address(target_pc).unwrap_or(0),
        _ => 0,
    };
    // Each instruction is paired with the address at which it was generated.
    let (main, moved) = program.insns.split_at_checked(start).unwrap_or_default();
    let branch = main
        .iter()
        .skip(1)
        .find(|it| branches(&it.0).next().is_some());
    let conditional = branch
        .zip(main.last())
        .map_or(0..0, |(first, last)| first.1..last.1);
    let spans = moved.chunk_by(|one, next| one.1 + 1 == next.1);
    spans.filter_map(move |span| {
        start += span.len();
        conditional
            .contains(&span.first()?.1)
            .then(|| Region::once(start - span.len()..start))
    })
}

impl Region {
    fn once(code: Range<usize>) -> Self {
        Self {
            code,
            return_register: None,
            repeats: false,
        }
    }
}

/// Whether an unedited program may read the result of a subquery before it is computed, or after its outer rows have moved.
pub fn has_stale_read(program: &PreparedProgram) -> bool {
    let regions = subqueries(program);
    if !regions.iter().any(|it| it.repeats) {
        return false;
    }
    let Some(mut flow) = Dataflow::of(program, &regions) else {
        return true;
    };
    let kept = numbered(program).filter_map(|(start, instruction)| match *instruction {
        Insn::Once {
            target_pc_when_reentered: end,
        } => Some(start..address(end)?),
        _ => None,
    });
    let kept: Vec<_> = kept.collect();
    // A hash join may run a loop in advance. Otherwise a subquery follows a loop only for an aggregate without rows.
    let has_hash_join = instructions(program).any(|it| matches!(it, Insn::HashBuild { .. }));
    let mut correlated = regions.iter().enumerate().filter(|(_, it)| it.repeats);
    correlated.any(|(region, Region { code, .. })| {
        let inputs = flow.inputs(region);
        let is_misplaced = has_hash_join && flow.runs_outside_loop(region, &inputs);
        let rows = inputs.iter().filter(|it| flow.reads_row(region, **it));
        let rows = rows.copied().collect();
        let reads = flow.reads(region, flow.result(region));
        reads.into_iter().any(|read| {
            let paths = flow.paths_to(read, region, &rows, &BTreeSet::new());
            // What a block computes only once, such as a hash table, outlasts the outer rows.
            let outlasts = |block: &Range<usize>| {
                block.contains(&read.address) && !block.contains(&code.start)
            };
            paths.from_start
                || paths.from_region
                    && (is_misplaced
                        || paths.moves_input
                        || !inputs.is_empty() && kept.iter().any(outlasts))
        })
    })
}
