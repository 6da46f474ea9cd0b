//! Finds the loops of a program that read an index.

use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::{index_of, numbered, read_column};
use ferrolite_sql_bytecode::programs::{self, address};
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use limbo_core::schema::{Index, IndexColumn};
use turso_parser::ast::SortOrder;

/// A loop over the entries of an index.
#[derive(Clone)]
pub(super) struct IndexLoop {
    pub(super) cursor_id: usize,
    pub(super) is_forward: bool,
    /// The address at which it continues with each row.
    pub(super) start: usize,
    /// The address of its `Next` or `Prev`.
    pub(super) end: usize,
    pub(super) index: Arc<Index>,
}

impl IndexLoop {
    /// Whether the loop visits the values of a column in ascending order. The rowid follows the declared columns.
    pub(super) fn is_ascending(&self, column: usize) -> bool {
        let key = self.index.columns.get(column);
        self.is_forward == key.is_none_or(|key| key.order == SortOrder::Asc)
    }

    /// Builds the instruction that reads a column of the current entry.
    pub(super) fn read(&self, column: usize, dest: usize) -> Insn {
        let cursor_id = self.cursor_id;
        match column < self.index.columns.len() {
            true => read_column(cursor_id, column, dest),
            false => Insn::IdxRowId { cursor_id, dest },
        }
    }

    /// Returns the definition of a column. That of the first stands in for the rowid, which has no collation.
    pub(super) fn key(&self, column: usize) -> Option<&IndexColumn> {
        let columns = &self.index.columns;
        columns.get(column).or(columns.first())
    }
}

/// Returns the address of the first instruction for each row. A loop that [has been reversed](crate::index_order)
/// starts in appended code, which tests for the end of the range and then jumps there.
pub(super) fn body(program: &PreparedProgram, index_loop: &IndexLoop) -> usize {
    let start = index_loop.start;
    let jump = match programs::at(program, start) {
        Some(Insn::IdxGT { .. } | Insn::IdxGE { .. } | Insn::IdxLT { .. } | Insn::IdxLE { .. }) => {
            start + 1
        }
        _ => start,
    };
    match programs::at(program, jump) {
        Some(Insn::Goto { target_pc }) if start > index_loop.end => {
            address(*target_pc).unwrap_or(start)
        }
        _ => start,
    }
}

pub(super) fn index_loops(program: &PreparedProgram) -> impl Iterator<Item = IndexLoop> {
    numbered(program).filter_map(|(end, instruction)| {
        let (cursor_id, start, is_forward) = match *instruction {
            Insn::Next {
                cursor_id,
                pc_if_next,
                ..
            } => (cursor_id, pc_if_next, true),
            Insn::Prev {
                cursor_id,
                pc_if_prev,
                ..
            } => (cursor_id, pc_if_prev, false),
            _ => return None,
        };
        let index = index_of(program, cursor_id)?;
        let is_plain = !index.ephemeral
            && index.has_rowid
            && index.index_method.is_none()
            && index.columns.iter().all(|key| key.nulls_order.is_none());
        Some(IndexLoop {
            cursor_id,
            is_forward,
            start: address(start).filter(|_| is_plain)?,
            end,
            index: Arc::clone(index),
        })
    })
}
