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
use std::collections::HashMap;
use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::{is_action, numbered, table_of};
use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::programs::target;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, Subprogram};
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::BTreeTable;

pub fn applies(program: &PreparedProgram) -> bool {
    let mut pairs = programs::instructions(program).zip(programs::instructions(program).skip(1));
    pairs.any(|(one, next)| is_action(one) && is_action(next)) || has_separated_calls(program)
}

/// Whether other instructions run between two actions of one deletion.
fn has_separated_calls(program: &PreparedProgram) -> bool {
    let (mut follows_deletion, mut previous) = (false, None);
    numbered(program).any(|(address, instruction)| {
        if let Insn::Delete { .. } | Insn::Insert { .. } = instruction {
            (follows_deletion, previous) = (matches!(instruction, Insn::Delete { .. }), None);
        }
        follows_deletion
            && is_action(instruction)
            && previous
                .replace(address)
                .is_some_and(|it| it + 1 != address)
    })
}

pub fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    if has_separated_calls(program) {
        return Ok(Recognition::Failed);
    }
    let (mut address, mut parent) = (0, String::new());
    let mut instructions: Vec<_> = programs::instructions_mut(program).collect();
    for calls in instructions.chunk_by_mut(|one, next| is_action(one) && is_action(next)) {
        if let [Insn::Delete { table_name, .. }] = calls {
            parent.clone_from(table_name);
        }
        if calls.len() > 1 {
            let ranked = ranks(calls, &parent)
                .into_iter()
                .zip(calls.iter().map(|it| Insn::clone(it)));
            let mut ranked: Vec<_> = ranked.collect();
            if ranked
                .iter()
                .any(|(rank, call)| rank.is_none() && !is_recursive(call))
            {
                return Ok(Recognition::Failed);
            }
            ranked.sort_by_key(|(rank, _)| Reverse(*rank));
            for (call, (_, sorted)) in calls.iter_mut().zip(ranked) {
                **call = sorted;
            }
        }
        for call in calls {
            address += 1;
            if is_action(call)
                && let Insn::Program {
                    ignore_jump_target, ..
                } = call
            {
                *ignore_jump_target = target(address);
            }
        }
    }
    Ok(Recognition::Complete)
}

/// Returns for each call the root page of its child table and the number of its key. They are unknown for a recursive
/// action, which therefore runs last.
fn ranks(calls: &[&mut Insn], parent: &str) -> Vec<Option<(i64, usize)>> {
    let mut earlier = HashMap::new();
    let ranks = calls.iter().map(|call| {
        let child = child(call)?;
        // The calls for one table are in the order of its list of keys.
        let nth = earlier.entry(child.root_page).or_insert(0);
        let mut keys = child.foreign_keys.iter().filter(|key| {
            key.parent_table.eq_ignore_ascii_case(parent) && super::acts(key.on_delete)
        });
        let key = keys.nth(*nth)?;
        *nth += 1;
        Some((child.root_page, key.decl_order))
    });
    ranks.collect()
}

fn is_recursive(call: &Insn) -> bool {
    matches!(call, Insn::Program { program, .. } if matches!(program, Subprogram::Pending(_)))
}

/// The table that an action changes.
fn child(call: &Insn) -> Option<&Arc<BTreeTable>> {
    let Insn::Program {
        program: Subprogram::PreparedProgram(action),
        ..
    } = call
    else {
        return None;
    };
    numbered(action).find_map(|(_, instruction)| match instruction {
        Insn::OpenWrite { cursor_id, .. } => table_of(action, *cursor_id),
        _ => None,
    })
}
