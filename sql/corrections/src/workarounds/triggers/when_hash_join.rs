//! A join in a trigger's WHEN reads the current rows each time that the trigger fires.
//!
//! ```sql
//! CREATE TRIGGER g AFTER INSERT ON t WHEN (SELECT count(*) FROM a JOIN b ON a.x = b.x) > 0 BEGIN … END
//! ```
//!
//! The engine compiles WHEN into the calling program, and builds the hash table of a join again for each row. It does
//! not discard the previous table, and panics when it inserts into that. The edited program closes the table first.

use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, programs};
use ferrolite_sql_syntax::ast::visit::Result;

use crate::workarounds::queries::shared_hash_table::has_known_builds;

/// Whether a program may build a hash table more than once.
pub(crate) fn may_apply(program: &PreparedProgram) -> bool {
    programs::instructions(program).any(|it| matches!(it, Insn::ResetOnce { .. }))
        && programs::instructions(program).any(|it| matches!(it, Insn::HashBuildFinalize { .. }))
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    if !may_apply(program) {
        return Ok(Recognition::Complete);
    }
    if !has_known_builds(program) {
        return Ok(Recognition::Failed);
    }
    for (start, hash_table_id) in repeated_builds(program).collect::<Vec<_>>() {
        programs::insert_before(program, start, [Insn::HashClose { hash_table_id }])?;
    }
    Ok(Recognition::Complete)
}

/// Returns the first address and the hash table of each build whose Once is reset.
fn repeated_builds(program: &PreparedProgram) -> impl Iterator<Item = (usize, usize)> {
    let mut reset_until = 0;
    let instructions = programs::instructions(program).enumerate();
    instructions.filter_map(move |(address, instruction)| match *instruction {
        Insn::ResetOnce { region_end } => {
            reset_until = reset_until.max(programs::address(region_end)?);
            None
        }
        Insn::Once {
            target_pc_when_reentered: end,
        } if address < reset_until => {
            match *programs::at(program, programs::address(end)?.checked_sub(1)?)? {
                Insn::HashBuildFinalize { hash_table_id } => Some((address + 1, hash_table_id)),
                _ => None,
            }
        }
        _ => None,
    })
}
