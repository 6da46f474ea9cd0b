//! ON UPDATE actions of a parent table with generated columns.
//!
//! ```sql
//! CREATE TABLE parent(g AS (n * 2), k TEXT PRIMARY KEY, n);
//! CREATE TABLE child(k REFERENCES parent ON UPDATE CASCADE);
//! UPDATE parent SET k = 'new';
//! ```
//!
//! The engine takes the old key from the wrong registers, so the action misses the children and leaves orphans. The key
//! is taken instead from the entry that the statement has just deleted from the parent's unique index.

use ferrolite_sql_bytecode::instructions::{copy_at, index_of, is_action, numbered, redirect_copy};
use ferrolite_sql_bytecode::programs::at;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_syntax::ast::visit::Result;

use super::{RowWrite, is_opened_for_writing, row_writes};

pub(crate) fn applies(program: &PreparedProgram) -> bool {
    row_writes(program).next().is_some() && numbered(program).any(|(_, it)| is_action(it))
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let writes: Vec<RowWrite> = row_writes(program).collect();
    let calls = numbered(program).filter(|(_, it)| is_action(it));
    for call in calls.map(|(address, _)| address).collect::<Vec<_>>() {
        // An update action follows the write of its row, and a delete action follows a deletion.
        let change = last_change(program, call);
        let Some(write) = writes.iter().find(|write| Some(write.address) == change) else {
            continue;
        };
        let Some((copies, new_key)) = key_copies(program, call) else {
            return Ok(Recognition::Failed);
        };
        let old_key = match deleted_entry(program, write, &new_key) {
            Some(old_key) => old_key,
            // The old rowid has a register of its own.
            None if new_key == [write.rowid] => continue,
            None => return Ok(Recognition::Failed),
        };
        for nth in 0..new_key.len() {
            redirect_copy(program, copies + nth, old_key + nth);
        }
    }
    Ok(Recognition::Complete)
}

/// The address of the last instruction before `end` that inserts or deletes a row of a stored table.
fn last_change(program: &PreparedProgram, end: usize) -> Option<usize> {
    let mut before = numbered(program).take(end).rev();
    before.find_map(|(address, instruction)| match *instruction {
        Insn::Insert { cursor, .. }
        | Insn::Delete {
            cursor_id: cursor, ..
        } => is_opened_for_writing(program, cursor).then_some(address),
        _ => None,
    })
}

/// If an update action is called at this address, returns where its old key is copied, and the registers of its new
/// key. For a key of `n` columns the call follows `2n` copies, and `n` comparisons of two instructions each.
fn key_copies(program: &PreparedProgram, call: usize) -> Option<(usize, Vec<usize>)> {
    let Insn::Program {
        param_registers, ..
    } = at(program, call).filter(|it| is_action(it))?
    else {
        return None;
    };
    let copies = call.checked_sub(2 * param_registers.len())?;
    let sources = (copies..).zip(param_registers).map(|(address, parameter)| {
        let (source, destination) = copy_at(program, address)?;
        (destination == *parameter).then_some(source)
    });
    let mut sources: Vec<usize> = sources.collect::<Option<_>>()?;
    Some((copies, sources.split_off(param_registers.len() / 2)))
}

/// The first register of the entry that a write has deleted from the index on these columns of its new row.
fn deleted_entry(program: &PreparedProgram, write: &RowWrite, key: &[usize]) -> Option<usize> {
    let row = write.first_register(program)?;
    let layout = write.table.column_layout().ok()?;
    let register = |position: usize| match write.table.columns().get(position)?.is_rowid_alias() {
        true => Some(write.rowid),
        false => Some(layout.to_register(row, position)),
    };
    numbered(program)
        .take(write.address)
        .rev()
        .find_map(|(_, instruction)| {
            let &Insn::IdxDelete {
                start_reg,
                cursor_id,
                ..
            } = instruction
            else {
                return None;
            };
            let index = index_of(program, cursor_id)?;
            let registers = index.columns.iter().map(|it| register(it.pos_in_table));
            let is_parent_key = index.unique
                && index.where_clause.is_none()
                && index.table_name.eq_ignore_ascii_case(&write.table.name)
                && registers.eq(key.iter().copied().map(Some));
            is_parent_key.then_some(start_reg)
        })
}
