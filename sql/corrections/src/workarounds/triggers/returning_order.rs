//! Order of RETURNING: an INSERT evaluates it before the AFTER triggers of the row, also if it updates that row.
//!
//! ```sql
//! CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log VALUES (NEW.a); END;
//! INSERT INTO t VALUES (1) RETURNING (SELECT count(*) FROM log);    -- 0
//! ```
//!
//! The engine evaluates it after them, which a subquery can observe. Jumps swap the two parts of the program.

use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::programs::{at, goto};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{BranchOffset, Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::properties::{self, ExprProperties};
use ferrolite_sql_syntax::ast::scope::EMPTY_SCHEMA;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::{Stmt, TriggerEvent, TriggerTime};

use super::editor::{Editor, Firing, firings};

/// Whether a statement is an INSERT with a subquery in RETURNING.
pub fn is_observable(stmt: &mut Stmt) -> Result<bool> {
    match stmt {
        Stmt::Insert { returning, .. } if !returning.is_empty() => {
            Ok(ExprProperties::at(properties::shown(returning), &EMPTY_SCHEMA)?.queries)
        }
        _ => Ok(false),
    }
}

/// The addresses of the instructions that follow the insertion of a row, or its update by one DO UPDATE clause.
struct Layout {
    /// The first AFTER trigger.
    first: Firing,
    /// The first instruction after the triggers.
    returning: usize,
    /// The jump that ends RETURNING, and its target.
    last: usize,
    row_done: BranchOffset,
}

/// Returns `None` if triggers precede a RETURNING whose end is unknown.
fn layouts(program: &PreparedProgram) -> Option<Vec<Layout>> {
    // The rows to return are collected in the first ephemeral table.
    let buffer = numbered(program).find_map(|(_, it)| match it {
        Insn::OpenEphemeral { cursor_id, .. } => Some(*cursor_id),
        _ => None,
    });
    // AFTER DELETE triggers fire for REPLACE, before the row is written.
    let triggers = firings(program).filter(|firing| {
        let trigger = firing.trigger(program);
        trigger.is_some_and(|it| it.time == TriggerTime::After && it.event != TriggerEvent::Delete)
    });
    let mut triggers = triggers.peekable();
    let buffered = numbered(program)
        .filter(|(_, it)| matches!(it, Insn::Insert { cursor, .. } if Some(*cursor) == buffer));
    let layouts = buffered.filter_map(|(buffered, _)| {
        let mut own = std::iter::from_fn(|| triggers.next_if(|it| it.start < buffered));
        let first = own.next()?;
        let returning = own.last().unwrap_or(first).end;
        let last = buffered + 1;
        let Insn::Goto { target_pc } = at(program, last)? else {
            return Some(None);
        };
        Some(Some(Layout {
            first,
            returning,
            last,
            row_done: *target_pc,
        }))
    });
    layouts.collect()
}

pub(super) fn edit(editor: &mut Editor<'_>) -> Recognition {
    let Some(layouts) = layouts(editor.original) else {
        return Recognition::Failed;
    };
    for layout in layouts {
        let Some(place) = editor.get_mut(layout.returning) else {
            return Recognition::Failed;
        };
        let target_pc = layout.row_done;
        let moved = std::mem::replace(place, Insn::Goto { target_pc });
        let block = [moved, goto(layout.returning + 1)];
        // The triggers continue directly after the block.
        editor.set(layout.last, goto(editor.end() + block.len()));
        editor.before_firing(layout.first, block);
    }
    Recognition::Complete
}
