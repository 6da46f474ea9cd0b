//! A hash join builds its table before it probes it, also in the second copy of a subquery.
//!
//! ```sql
//! SELECT * FROM l RIGHT JOIN r ON l.a = r.a WHERE r.a IN (SELECT x.a FROM x JOIN y ON x.a = y.a WHERE x.b = r.b)
//! ```
//!
//! The engine compiles the WHERE of a RIGHT or FULL JOIN a second time, for the unmatched rows. A hash join in that copy
//! probes the table that the first copy builds. If no row has matched, the first copy has not run, and the join finds
//! nothing. The compiled program is edited to call the build as a subroutine, which does its work only once.
//!
//! If the build reads an intermediate result, each copy has its own build of the same table, and they discard or extend
//! each other's rows. Such a table is rebuilt for every run of the join.

use std::collections::{HashMap, HashSet};

use ferrolite_sql_bytecode::instructions::{numbered, set_null};
use ferrolite_sql_bytecode::programs::{self, target};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

/// A hash join that relies on the build of an earlier one.
struct Reuse {
    /// The address at which it starts to probe.
    probe: usize,
    /// The first address of the build.
    start: usize,
    /// The address of the earlier join's probe. A cursor that both joins need may be opened between the build and it.
    end: usize,
}

pub(crate) fn may_apply(program: &PreparedProgram) -> bool {
    let mut probes =
        programs::instructions(program).filter(|it| matches!(it, Insn::HashProbeInit { .. }));
    probes.nth(1).is_some()
        && !(has_known_builds(program)
            && reuses(program).is_empty()
            && rival_builds(program).is_empty())
}

/// Whether each build of a hash table is a block that runs once, or one that begins by discarding the table.
pub(crate) fn has_known_builds(program: &PreparedProgram) -> bool {
    let (mut ends, mut discarded) = (HashSet::new(), HashSet::new());
    numbered(program).all(|(address, instruction)| {
        match *instruction {
            Insn::Once {
                target_pc_when_reentered: end,
            } => ends.extend(programs::address(end)),
            Insn::HashClose { hash_table_id } => _ = discarded.insert(hash_table_id),
            Insn::HashBuildFinalize { hash_table_id } => {
                return discarded.remove(&hash_table_id) || ends.contains(&(address + 1));
            }
            _ => {}
        }
        true
    })
}

/// Returns the first address and the table of each build whose table another copy of the subquery builds too.
fn rival_builds(program: &PreparedProgram) -> Vec<(usize, usize)> {
    let mut starts = HashMap::new();
    let (mut builds, mut replaced) = (Vec::new(), HashSet::new());
    let mut has_unmatched_rows = false;
    for (address, instruction) in numbered(program) {
        match (instruction, programs::at(program, address + 1)) {
            (
                &Insn::Once {
                    target_pc_when_reentered: end,
                },
                _,
            ) => {
                starts.extend(programs::address(end).map(|end| (end, address)));
            }
            (&Insn::HashBuildFinalize { hash_table_id }, _) => {
                builds.extend(
                    starts
                        .get(&(address + 1))
                        .map(|&start| (start, hash_table_id)),
                );
            }
            (&Insn::HashClose { hash_table_id }, Some(Insn::Once { .. })) => {
                replaced.insert((address + 1, hash_table_id));
            }
            (Insn::Filter { .. }, Some(Insn::Found { .. })) => has_unmatched_rows = true,
            _ => {}
        }
    }
    let later = builds.iter().filter(|build| replaced.contains(*build));
    let tables: HashSet<usize> = later.map(|&(_, table)| table).collect();
    builds.retain(|(_, table)| has_unmatched_rows && tables.contains(table));
    builds
}

fn reuses(program: &PreparedProgram) -> Vec<Reuse> {
    // The start of each block that runs once, by its end.
    let mut starts = HashMap::new();
    // The start of each table's latest build, and its first probe once that has been seen.
    let mut builds = HashMap::new();
    let mut found = Vec::new();
    for (address, instruction) in numbered(program) {
        match *instruction {
            Insn::Once {
                target_pc_when_reentered: end,
            } => starts.extend(programs::address(end).map(|end| (end, address))),
            Insn::HashBuildFinalize { hash_table_id } => {
                let start = starts.get(&(address + 1));
                builds.extend(start.map(|&start| (hash_table_id, (start, None))));
            }
            Insn::HashProbeInit { hash_table_id } => match builds.get_mut(&hash_table_id) {
                Some(&mut (start, Some(end))) => found.push(Reuse {
                    probe: address,
                    start,
                    end,
                }),
                Some((_, first)) => *first = Some(address),
                None => {}
            },
            _ => {}
        }
    }
    found
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    if may_apply(program) && !has_known_builds(program) {
        return Ok(Recognition::Failed);
    }
    let reuses = reuses(program);
    for (start, hash_table_id) in rival_builds(program) {
        programs::replace(program, start, Insn::HashClose { hash_table_id })?;
    }
    for Reuse { probe, start, end } in reuses {
        // It is NULL except during the call, so that the first copy continues after its build.
        let return_reg = programs::allocate(program, 1);
        let back = Insn::Return {
            return_reg,
            can_fallthrough: true,
        };
        programs::insert_before(program, end, [back])?;
        let call = Insn::Gosub {
            target_pc: target(start),
            return_reg,
        };
        let clear = set_null(return_reg);
        programs::insert_before(program, probe, [call, clear])?;
    }
    Ok(Recognition::Complete)
}
