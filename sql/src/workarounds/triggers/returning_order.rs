//! Order of RETURNING: an INSERT evaluates it before the AFTER triggers of the row.
//!
//! ```sql
//! CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log VALUES (NEW.a); END;
//! INSERT INTO t VALUES (1) RETURNING (SELECT count(*) FROM log);    -- 0
//! ```
//!
//! The engine evaluates it after them, which a subquery can observe. Jumps swap the two parts of the program.

use limbo_core::PreparedProgram;
use limbo_core::vdbe::BranchOffset;
use limbo_core::vdbe::insn::Insn;
use turso_parser::ast::{Stmt, TriggerEvent, TriggerTime};

use super::editor::{Editor, firings};
use crate::ast::properties::{self, ExprProperties};
use crate::ast::scope::EMPTY_SCHEMA;
use crate::ast::visit::Result;
use crate::engine::instructions::numbered;
use crate::engine::programs::{at, goto};

/// Whether a statement is an INSERT with a subquery in RETURNING.
pub(crate) fn is_observable(stmt: &mut Stmt) -> Result<bool> {
    match stmt {
        Stmt::Insert { returning, .. } if !returning.is_empty() => {
            Ok(ExprProperties::at(properties::shown(returning), &EMPTY_SCHEMA)?.queries)
        }
        _ => Ok(false),
    }
}

/// The addresses of the instructions that follow the insertion of a row.
struct Layout {
    insert: usize,
    /// The first instruction after the triggers.
    returning: usize,
    /// The jump that ends RETURNING, and its target.
    last: usize,
    row_done: BranchOffset,
}

fn layout(program: &PreparedProgram) -> Option<Layout> {
    let triggers = firings(program).filter(|firing| {
        let trigger = firing.trigger(program);
        trigger.is_some_and(|it| it.time == TriggerTime::After && it.event == TriggerEvent::Insert)
    });
    let triggers: Vec<_> = triggers.collect();
    let (first, returning) = (triggers.first()?.start, triggers.last()?.end);
    let mut earlier = numbered(program).take(first).rev();
    let (insert, _) = earlier.find(|(_, it)| matches!(it, Insn::Insert { .. }))?;
    // The rows to return are collected in the first ephemeral table.
    let buffer = numbered(program).find_map(|(_, it)| match it {
        Insn::OpenEphemeral { cursor_id, .. } => Some(*cursor_id),
        _ => None,
    })?;
    let mut later = numbered(program).skip(returning);
    let (buffered, _) =
        later.find(|(_, it)| matches!(it, Insn::Insert { cursor, .. } if *cursor == buffer))?;
    let last = buffered + 1;
    let Insn::Goto { target_pc } = at(program, last)? else {
        return None;
    };
    Some(Layout {
        insert,
        returning,
        last,
        row_done: *target_pc,
    })
}

pub(super) fn edit(editor: &mut Editor<'_>) {
    let Some(layout) = layout(editor.original) else {
        return;
    };
    let swapped = editor.end();
    let row_done = Insn::Goto {
        target_pc: layout.row_done,
    };
    let mut take = |address, jump| {
        editor
            .get_mut(address)
            .map(|it| std::mem::replace(it, jump))
    };
    let moved = [
        take(layout.insert, goto(swapped)),
        take(layout.returning, row_done),
        Some(goto(layout.returning + 1)),
    ];
    editor.append(moved.into_iter().flatten());
    editor.set(layout.last, goto(layout.insert + 1));
}
