//! The code for a row of a RIGHT or FULL JOIN returns to the loop that has called it.
//!
//! ```sql
//! SELECT b.k FROM a RIGHT JOIN b ON a.k = b.k LIMIT 10 OFFSET 1
//! ```
//!
//! Everything that follows the join's ON is a subroutine. The main loop falls into it, and a second loop calls it for
//! each unmatched row. When OFFSET skips a row, the engine jumps over the subroutine's `Return` and into the main loop,
//! which loses or repeats rows. Such a jump is redirected to the `Return`. The only other way out of the subroutine may
//! be a jump past the second loop, as after the last row of LIMIT.

use std::collections::{HashMap, HashSet};

use ferrolite_sql_bytecode::instructions::{at_mut, holds_matches, numbered};
use ferrolite_sql_bytecode::operands::jump_targets;
use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::programs::{address, at, target};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

pub(crate) fn has_right_join(program: &PreparedProgram) -> bool {
    programs::cursors(program).any(holds_matches)
}

/// The addresses of a join's subroutine.
struct Subroutine {
    start: usize,
    /// Its first `Return`, which precedes the advance of the main loop.
    end: usize,
    /// The call for an unmatched row.
    call: usize,
    return_reg: usize,
}

/// Returns the subroutine of each join, or `None` if one is not found.
fn subroutines(program: &PreparedProgram) -> Option<Vec<Subroutine>> {
    let is_set = |cursor: usize| programs::cursor(program, cursor).is_some_and(holds_matches);
    let (mut uncalled, mut ends) = (HashSet::new(), HashMap::new());
    let mut found = Vec::new();
    for (here, instruction) in numbered(program) {
        match (instruction, at(program, here + 1)) {
            (&Insn::FilterAdd { cursor_id, .. }, _) if is_set(cursor_id) => {
                uncalled.insert(cursor_id);
            }
            (&Insn::Return { return_reg, .. }, _) => {
                ends.entry(return_reg).or_insert(here);
            }
            (
                &Insn::Found { cursor_id, .. },
                Some(&Insn::Gosub {
                    target_pc,
                    return_reg,
                }),
            ) if is_set(cursor_id) => {
                uncalled.remove(&cursor_id);
                found.push(Subroutine {
                    start: address(target_pc)?,
                    end: ends.remove(&return_reg)?,
                    call: here + 1,
                    return_reg,
                });
            }
            _ => {}
        }
    }
    uncalled.is_empty().then_some(found)
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let Some(subroutines) = subroutines(program) else {
        return Ok(Recognition::Failed);
    };
    for Subroutine {
        start,
        end,
        call,
        return_reg,
    } in subroutines
    {
        let is_return = |address| matches!(at(program, address), Some(Insn::Return { return_reg: it, .. }) if *it == return_reg);
        let escapes = |to: usize| !(start..=end).contains(&to) && to <= call && !is_return(to);
        let body = numbered(program).take(end).skip(start);
        let exits: Vec<usize> = body
            .filter(|(_, it)| !matches!(it, Insn::Gosub { .. }))
            .filter(|(_, it)| jump_targets(it).any(|to| to > 0 && escapes(to)))
            .map(|(address, _)| address)
            .collect();
        for exit in exits {
            match at_mut(program, exit) {
                Some(Insn::IfPos { target_pc, .. } | Insn::Goto { target_pc })
                    if *target_pc == target(end + 1) =>
                {
                    *target_pc = target(end);
                }
                _ => return Ok(Recognition::Failed),
            }
        }
    }
    Ok(Recognition::Complete)
}
