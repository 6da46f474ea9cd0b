//! Each reference to a recursive common table expression continues from its own current row.
//!
//! ```sql
//! WITH RECURSIVE w(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM w WHERE i < 3)
//! SELECT (SELECT count(*) FILTER (WHERE 1 IN (SELECT i FROM w WHERE i = a.i))) FROM w AS a
//! ```
//!
//! The engine may compile each reference as a coroutine, but all of them read the current row through one pseudo
//! cursor. While one coroutine is suspended, another redirects or closes that cursor. The edited program opens it again
//! whenever a coroutine resumes.

use std::collections::HashMap;

use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, programs};
use ferrolite_sql_syntax::ast::visit::Result;

/// Whether coroutines share a pseudo cursor.
pub(crate) fn may_apply(program: &PreparedProgram) -> bool {
    let opens = programs::instructions(program).filter(|it| matches!(it, Insn::OpenPseudo { .. }));
    opens.count() > 1 && suspensions(program).is_none_or(|it| !it.is_empty())
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let Some(suspensions) = suspensions(program) else {
        return Ok(Recognition::Failed);
    };
    for (address, open) in suspensions {
        let detour = programs::goto(programs::len(program));
        let suspend = programs::replace(program, address, detour)?;
        programs::append(program, [suspend, open, programs::goto(address + 1)]);
    }
    Ok(Recognition::Complete)
}

/// Returns the address of each Yield of a coroutine that shares its pseudo cursor, with the instruction that opens it.
/// Returns `None` if such a Yield is not in the expected place.
fn suspensions(program: &PreparedProgram) -> Option<Vec<(usize, Insn)>> {
    let mut opens_of_cursor = HashMap::<usize, usize>::new();
    let mut by_register = HashMap::new();
    let mut found = Vec::new();
    for (address, instruction) in programs::instructions(program).enumerate() {
        match *instruction {
            Insn::OpenPseudo {
                cursor_id,
                content_reg,
                ..
            } => {
                *opens_of_cursor.entry(cursor_id).or_default() += 1;
                by_register.insert(content_reg, (cursor_id, instruction));
            }
            // The row that becomes current is returned next, unless OFFSET skips it.
            Insn::MakeRecord { dest_reg, .. } => {
                let Some(open) = by_register.get(&(dest_reg as usize)) else {
                    continue;
                };
                let at = |address| programs::at(program, address);
                let has_offset = matches!(at(address + 1), Some(Insn::IfPos { .. }));
                let next = address + 1 + usize::from(has_offset);
                // The row reaches its destination before the recursive part reads the cursor.
                let is_output = |it: &Insn| {
                    matches!(
                        it,
                        Insn::Yield { .. }
                            | Insn::ResultRow { .. }
                            | Insn::Insert { .. }
                            | Insn::IdxInsert { .. }
                    )
                };
                let mut later = programs::instructions(program).enumerate().skip(next);
                if let Some((output, Insn::Yield { .. })) = later.find(|(_, it)| is_output(it)) {
                    found.push(((output == next).then_some(next), *open));
                }
            }
            _ => {}
        }
    }
    let shared = found
        .into_iter()
        .filter(|(_, (cursor, _))| opens_of_cursor.get(cursor).is_some_and(|opens| *opens > 1));
    shared
        .map(|(address, (_, open))| Some((address?, open.clone())))
        .collect()
}
