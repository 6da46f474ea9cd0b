//! A hash join does not read its second table if no row of the first one has met the conditions.
//!
//! ```sql
//! SELECT * FROM reader JOIN visit ON visit.town = reader.town WHERE reader.name = 'nobody'
//! ```
//!
//! The engine fills a hash table with the rows of one table, and scans the other even if that hash table is empty. The
//! program is edited to note the first row, and to treat the other table as empty without one. The engine uses no hash
//! join where the unmatched rows of that table are part of the result.

use ferrolite_sql_bytecode::instructions::{if_null, integer, numbered};
use ferrolite_sql_bytecode::{BranchOffset, Insn, PreparedProgram, programs};
use ferrolite_sql_syntax::ast::visit::Result;

/// A hash join.
struct HashJoin {
    /// The addresses that add a row to the hash table.
    builds: Vec<usize>,
    /// The address at which the scan of the second table starts.
    scan: usize,
    exit: BranchOffset,
}

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    joins(program).next().is_some()
}

fn joins(program: &PreparedProgram) -> impl Iterator<Item = HashJoin> {
    numbered(program).filter_map(|(at, instruction)| {
        let (&Insn::HashProbeInit { hash_table_id }, &Insn::Rewind { pc_if_empty, .. }) =
            (instruction, programs::at(program, at + 1)?)
        else {
            return None;
        };
        let builds = numbered(program).filter_map(|(at, it)| {
            matches!(it, Insn::HashBuild { data } if data.hash_table_id == hash_table_id)
                .then_some(at)
        });
        Some(HashJoin {
            builds: builds.collect(),
            scan: at + 1,
            exit: pc_if_empty,
        })
    })
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    for join in joins(program).collect::<Vec<_>>() {
        let has_rows = programs::allocate(program, 1);
        for at in join.builds {
            programs::insert_before(program, at, [integer(1, has_rows)])?;
        }
        programs::insert_before(program, join.scan, [if_null(has_rows, join.exit)])?;
    }
    Ok(())
}
