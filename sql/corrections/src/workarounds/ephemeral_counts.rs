//! Rows of ephemeral tables count neither for `changes()` and `total_changes()` nor for `last_insert_rowid()`.
//!
//! ```sql
//! DELETE FROM t WHERE id IN (SELECT id FROM (SELECT id, row_number() OVER (PARTITION BY mail) AS n FROM t) WHERE n > 1)
//! ```
//!
//! The engine keeps the rows of a window, and the first rows of a sort with LIMIT, in an ephemeral table. It counts each
//! row that it inserts there or deletes again as a change, and even a query sets the last rowid. The instructions have
//! flags that prevent this, which are set in the compiled program.

use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{InsertFlags, Insn, PreparedProgram, programs};
use ferrolite_sql_syntax::ast::visit::Result;

/// The flags with which an insertion is not counted.
const UNCOUNTED: u8 = InsertFlags::EPHEMERAL_TABLE_INSERT | InsertFlags::SKIP_ALL_CHANGE_COUNTS;

/// Whether a program counts rows of an ephemeral table.
pub(crate) fn may_apply(program: &PreparedProgram) -> bool {
    let cursors = ephemeral_cursors(program);
    !cursors.is_empty() && programs::instructions(program).any(|it| counts(it, &cursors))
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let cursors = ephemeral_cursors(program);
    for instruction in programs::instructions_mut(program) {
        if !counts(instruction, &cursors) {
            continue;
        }
        match instruction {
            Insn::Insert { flag, .. } => *flag = flag.skip_last_rowid().skip_all_change_counts(),
            Insn::Delete {
                is_part_of_update, ..
            } => *is_part_of_update = true,
            _ => {}
        }
    }
    Ok(Recognition::Complete)
}

/// Returns the cursors of ephemeral tables, sorted.
fn ephemeral_cursors(program: &PreparedProgram) -> Vec<usize> {
    let cursors = programs::instructions(program).filter_map(|instruction| match *instruction {
        Insn::OpenEphemeral { cursor_id, .. }
        | Insn::OpenAutoindex { cursor_id }
        | Insn::OpenDup {
            new_cursor_id: cursor_id,
            ..
        } => Some(cursor_id),
        _ => None,
    });
    let mut cursors: Vec<usize> = cursors.collect();
    cursors.sort_unstable();
    cursors
}

/// Whether an instruction counts a change through one of `cursors`.
fn counts(instruction: &Insn, cursors: &[usize]) -> bool {
    let cursor = match instruction {
        Insn::Insert { cursor, flag, .. } if !flag.has(UNCOUNTED) => cursor,
        Insn::Delete {
            cursor_id,
            is_part_of_update: false,
            ..
        } => cursor_id,
        _ => return false,
    };
    cursors.binary_search(cursor).is_ok()
}
