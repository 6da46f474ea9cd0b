//! The actions of a row run in SQLite's order: the key that was declared last acts first.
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
use std::ops::Range;
use std::sync::{Arc, Weak};

use ferrolite_sql_bytecode::instructions::{copy_at, is_action, numbered, table_of};
use ferrolite_sql_bytecode::programs::{self, address, at, target};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, Subprogram};
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::{BTreeTable, ForeignKey};

use super::mismatch;

/// The actions that follow the deletion or the update of a row.
pub(super) struct Actions {
    pub(super) parent: Arc<BTreeTable>,
    /// For an update, the register of the new rowid and the first register of the new row.
    new_row: Option<(usize, usize)>,
    pub(super) calls: Vec<Call>,
}

/// The call of one action.
pub(super) struct Call {
    /// The last instruction is the call. Those before it test whether an update has changed the key.
    pub(super) addresses: Range<usize>,
    /// For an update, the registers of the new parent key.
    new_key: Vec<usize>,
    /// The child table and its key.
    pub(super) key: Option<(Arc<BTreeTable>, Arc<ForeignKey>)>,
}

pub fn applies(program: &PreparedProgram) -> bool {
    programs::instructions(program)
        .filter(|it| is_action(it))
        .count()
        > 1
        && actions(program).iter().any(|it| it.calls.len() > 1)
}

/// Finds the calls of actions in a program that still has the engine's layout.
pub(super) fn actions(program: &PreparedProgram) -> Vec<Actions> {
    let mut all: Vec<Actions> = Vec::new();
    let mut record = 0;
    for (address, instruction) in numbered(program) {
        let (cursor, new_row) = match *instruction {
            Insn::Delete { cursor_id, .. } => (cursor_id, None),
            Insn::Insert {
                cursor, key_reg, ..
            } => (cursor, Some((key_reg, record))),
            Insn::MakeRecord { start_reg, .. } => {
                record = start_reg as usize;
                continue;
            }
            _ => {
                if let Some(row) = all.last_mut().filter(|_| is_action(instruction)) {
                    row.add(program, address);
                }
                continue;
            }
        };
        let opens =
            |it: &Insn| matches!(*it, Insn::OpenWrite { cursor_id, .. } if cursor_id == cursor);
        let parent =
            table_of(program, cursor).filter(|_| programs::instructions(program).any(opens));
        all.extend(parent.map(|parent| Actions {
            parent: Arc::clone(parent),
            new_row,
            calls: Vec::new(),
        }));
    }
    all
}

impl Actions {
    fn add(&mut self, program: &PreparedProgram, call: usize) {
        let Some(Insn::Program {
            program: action,
            param_registers,
            ..
        }) = at(program, call)
        else {
            return;
        };
        // Each column of the old and the new key is copied, and each pair is compared by two instructions.
        let copied = self.new_row.map_or(0, |_| param_registers.len());
        let start = call.saturating_sub(2 * copied);
        let copies = (start + copied / 2..start + copied).filter_map(|it| copy_at(program, it));
        let new_key: Vec<usize> = copies.map(|(source, _)| source).collect();
        let child = match action {
            Subprogram::PreparedProgram(action) => written_table(action),
            Subprogram::Pending(link) => match link.get().and_then(Weak::upgrade) {
                Some(action) => written_table(&action),
                // The programs are being edited, so only an action that calls itself is known.
                None => written_table(program).filter(|it| {
                    program.trigger.is_none() && it.root_page == self.parent.root_page
                }),
            },
        };
        // The calls for one table are in the order of its list of keys.
        let key = child.and_then(|child| {
            let earlier = self.calls.iter().filter(|it| it.new_key == new_key);
            let earlier = earlier
                .filter_map(|it| it.key.as_ref())
                .filter(|(it, _)| it.root_page == child.root_page);
            let mut keys = child
                .foreign_keys
                .iter()
                .filter(|key| self.fires(key, &new_key));
            let key = Arc::clone(keys.nth(earlier.count())?);
            Some((child, key))
        });
        let is_recognized = new_key.len() * 2 == copied;
        self.calls.push(Call {
            addresses: if is_recognized { start } else { call }..call + 1,
            new_key,
            key,
        });
    }

    /// Whether a key has an action for this event. For an update, its parent columns must be those in `new_key`.
    fn fires(&self, key: &ForeignKey, new_key: &[usize]) -> bool {
        let parent = &self.parent;
        if !key.parent_table.eq_ignore_ascii_case(&parent.name) {
            return false;
        }
        let Some((rowid, row)) = self.new_row else {
            return super::acts(key.on_delete);
        };
        let register = |name: &String| match parent.get_column(name) {
            Some((position, column)) if !column.is_rowid_alias() => {
                Some(parent.column_layout().ok()?.to_register(row, position))
            }
            _ => Some(rowid),
        };
        let columns = mismatch::columns(parent, key);
        super::acts(key.on_update)
            && columns
                .iter()
                .map(register)
                .eq(new_key.iter().copied().map(Some))
    }
}

pub fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    for Actions { mut calls, .. } in actions(program) {
        if !calls.is_sorted_by(|one, next| one.addresses.end == next.addresses.start) {
            return Ok(Recognition::Failed);
        }
        let start = calls.first().map_or(0, |call| call.addresses.start);
        // An unknown action runs last.
        calls.sort_by_key(|call| {
            Reverse(
                call.key
                    .as_ref()
                    .map(|(child, key)| (child.root_page, key.decl_order)),
            )
        });
        let mut sorted = Vec::new();
        for Call { addresses, .. } in calls {
            let moved = start + sorted.len();
            for instruction in programs::range(program, addresses.clone())
                .into_iter()
                .flatten()
            {
                let mut instruction = instruction.clone();
                if let Insn::Eq { target_pc, .. }
                | Insn::Goto { target_pc }
                | Insn::Program {
                    ignore_jump_target: target_pc,
                    ..
                } = &mut instruction
                {
                    let Some(offset) =
                        address(*target_pc).and_then(|it| it.checked_sub(addresses.start))
                    else {
                        return Ok(Recognition::Failed);
                    };
                    *target_pc = target(moved + offset);
                }
                sorted.push(instruction);
            }
        }
        for (address, instruction) in (start..).zip(sorted) {
            programs::replace(program, address, instruction)?;
        }
    }
    Ok(Recognition::Complete)
}

/// The table that an action changes.
fn written_table(action: &PreparedProgram) -> Option<Arc<BTreeTable>> {
    numbered(action).find_map(|(_, instruction)| match instruction {
        Insn::OpenWrite { cursor_id, .. } => table_of(action, *cursor_id).cloned(),
        _ => None,
    })
}
