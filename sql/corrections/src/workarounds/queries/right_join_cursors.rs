//! The second copy of a subquery opens the index cursors that it reads.
//!
//! ```sql
//! SELECT b.k FROM a RIGHT JOIN b ON a.k = b.k WHERE EXISTS (SELECT 1 FROM c WHERE e = b.k OR f = b.k)
//! ```
//!
//! The engine compiles the WHERE of a RIGHT or FULL JOIN a second time, for the unmatched rows. A subquery there that
//! searches several indexes opens a new cursor on each, but reads the cursors of the first copy. If no row has matched,
//! those are closed, and the engine panics. The edited program opens the cursors that it reads.

use std::collections::{HashMap, HashSet};

use ferrolite_sql_bytecode::instructions::{at_mut, index_of, numbered};
use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::programs::instructions;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

use super::right_join_exits::has_right_join;

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    if has_right_join(program) {
        for (address, read) in unread_opens(program) {
            if let Some(Insn::OpenRead { cursor_id, .. }) = at_mut(program, address) {
                *cursor_id = read;
            }
        }
    }
    Ok(Recognition::Complete)
}

/// Returns the address of each `OpenRead` of an index cursor that is never positioned, with the cursor that the engine
/// uses instead: the first one for the same index and the same reference to its table.
fn unread_opens(program: &PreparedProgram) -> Vec<(usize, usize)> {
    let positioned: HashSet<usize> = instructions(program).filter_map(positioned).collect();
    let key = |cursor: usize| {
        let reference = programs::table_reference(program, cursor)?;
        Some((reference, &index_of(program, cursor)?.name))
    };
    let cursors = (0..programs::cursors(program).len()).rev();
    let first: HashMap<_, usize> = cursors.filter_map(|it| Some((key(it)?, it))).collect();
    let opens = numbered(program).filter_map(|(address, instruction)| match *instruction {
        Insn::OpenRead { cursor_id, .. } if !positioned.contains(&cursor_id) => {
            let read = *first.get(&key(cursor_id)?)?;
            (read != cursor_id).then_some((address, read))
        }
        _ => None,
    });
    opens.collect()
}

/// Returns the cursor that an instruction puts on the first row of a scan.
pub(crate) fn positioned(instruction: &Insn) -> Option<usize> {
    match *instruction {
        Insn::Rewind { cursor_id, .. }
        | Insn::Last { cursor_id, .. }
        | Insn::SeekGE { cursor_id, .. }
        | Insn::SeekGT { cursor_id, .. }
        | Insn::SeekLE { cursor_id, .. }
        | Insn::SeekLT { cursor_id, .. } => Some(cursor_id),
        _ => None,
    }
}
