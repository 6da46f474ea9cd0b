//! Workarounds for tables with generated columns.
//!
//! While the engine writes a row, it keeps the stored columns in consecutive registers, followed by the generated ones.
//! Several of its faults come from confusing that layout with the declared order.

pub(crate) mod delete_returning;
pub(crate) mod new_rowid;
pub mod not_null;
pub(crate) mod old_parent_key;
pub mod reindex;
pub(crate) mod unassigned_rowid;
pub(crate) mod unread_columns;
pub(crate) mod upsert_affinity;

use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::{numbered, table_of};
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use limbo_core::schema::{BTreeTable, Trigger};

use super::conflicts::insert_program::is_opened_for_writing;
use super::triggers::called_trigger;

/// An instruction that writes a row to a table.
pub(super) struct RowWrite {
    pub(super) address: usize,
    pub(super) cursor: usize,
    pub(super) table: Arc<BTreeTable>,
    /// The register of the row's rowid.
    pub(super) rowid: usize,
    /// The register of its record.
    record: usize,
}

impl RowWrite {
    /// Whether the write belongs to an INSERT or to its DO UPDATE.
    fn is_of_insert(&self, program: &PreparedProgram) -> bool {
        numbered(program)
            .any(|(_, it)| matches!(it, Insn::NewRowid { cursor, .. } if *cursor == self.cursor))
    }

    /// The first of the registers that hold the row.
    pub(super) fn first_register(&self, program: &PreparedProgram) -> Option<usize> {
        let mut before = numbered(program).take(self.address).rev();
        before.find_map(|(_, instruction)| match *instruction {
            Insn::MakeRecord {
                start_reg,
                dest_reg,
                ..
            } if dest_reg as usize == self.record => Some(start_reg as usize),
            _ => None,
        })
    }
}

/// Returns the writes to tables with generated columns.
fn row_writes(program: &PreparedProgram) -> impl Iterator<Item = RowWrite> {
    all_row_writes(program).filter(|it| it.table.has_virtual_columns)
}

pub(super) fn all_row_writes(program: &PreparedProgram) -> impl Iterator<Item = RowWrite> {
    numbered(program).filter_map(|(address, instruction)| {
        let &Insn::Insert {
            cursor,
            key_reg,
            record_reg,
            ..
        } = instruction
        else {
            return None;
        };
        let table = table_of(program, cursor)?;
        // The buffer for RETURNING is described as the table, too.
        is_opened_for_writing(program, cursor).then(|| RowWrite {
            address,
            cursor,
            table: Arc::clone(table),
            rowid: key_reg,
            record: record_reg,
        })
    })
}

/// The trigger on `table` that an instruction calls.
fn fired<'a>(instruction: &'a Insn, table: &BTreeTable) -> Option<&'a Trigger> {
    called_trigger(instruction).filter(|it| it.table_name.eq_ignore_ascii_case(&table.name))
}
