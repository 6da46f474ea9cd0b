//! RETURNING on a view: the row of the [stand-in table](crate::compat::instead_of_triggers) is returned, but not stored.
//!
//! The last trigger of a stand-in table discards the row, which also skips RETURNING. Its call is replaced by a jump
//! past the instruction that would insert the row.

use ferrolite_sql_bytecode::Insn;
use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::programs::goto;
use ferrolite_sql_syntax::ast::visit::Result;

use super::editor::{Editor, firings, unexpected};
use crate::compat::instead_of_triggers::is_discard_trigger;

pub(super) fn edit(editor: &mut Editor<'_>) -> Result {
    let program = editor.original;
    let jump = firings(program).find_map(|firing| {
        let trigger = firing.trigger(program).filter(|it| is_discard_trigger(it))?;
        let mut later = numbered(program).skip(firing.end);
        let (insert, _) = later.find(|(_, instruction)| {
            matches!(instruction, Insn::Insert { table_name, .. } if table_name.eq_ignore_ascii_case(&trigger.table_name))
        })?;
        Some((firing.end - 1, insert + 1))
    });
    let (call, next) = jump.ok_or_else(|| unexpected("RETURNING on a view"))?;
    editor.set(call, goto(next));
    Ok(())
}
