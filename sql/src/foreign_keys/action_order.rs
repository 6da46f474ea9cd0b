//! The ON DELETE actions of a row run in SQLite's order: the key that was declared last acts first.
//!
//! ```sql
//! CREATE TABLE project(id PRIMARY KEY, team REFERENCES team ON DELETE CASCADE);
//! CREATE TABLE task(team REFERENCES team ON DELETE CASCADE, project REFERENCES project ON DELETE RESTRICT);
//! DELETE FROM team;                           -- succeeds only if the tasks go before their projects
//! ```
//!
//! The engine follows the order of a hash table. Its calls of the actions are adjacent, so they can be sorted. The
//! in-memory schema does not record when a table was created; its root page stands in for that.

use std::cmp::Reverse;

use limbo_core::PreparedProgram;
use limbo_core::vdbe::insn::{Insn, Subprogram};

use crate::ast::visit::Result;
use crate::engine::instructions::{is_action, numbered, table_of};
use crate::engine::programs::target;

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    let mut pairs = program.insns.windows(2);
    pairs.any(|pair| pair.iter().all(|(it, _)| is_action(it)))
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result {
    let mut address = 0;
    for calls in program
        .insns
        .chunk_by_mut(|(one, _), (next, _)| is_action(one) && is_action(next))
    {
        if calls.len() > 1 {
            // The keys of one table are in declared order.
            calls.reverse();
            calls.sort_by_cached_key(|(call, _)| Reverse(child_root_page(call)));
        }
        for (call, _) in calls {
            address += 1;
            if is_action(call)
                && let Insn::Program {
                    ignore_jump_target, ..
                } = call
            {
                *ignore_jump_target = target(address)?;
            }
        }
    }
    Ok(())
}

/// The root page of the table that an action changes. It is unknown for a recursive action, which therefore runs last.
fn child_root_page(call: &Insn) -> Option<i64> {
    let Insn::Program {
        program: Subprogram::PreparedProgram(action),
        ..
    } = call
    else {
        return None;
    };
    numbered(action).find_map(|(_, instruction)| match instruction {
        Insn::OpenWrite { cursor_id, .. } => Some(table_of(action, *cursor_id)?.root_page),
        _ => None,
    })
}
