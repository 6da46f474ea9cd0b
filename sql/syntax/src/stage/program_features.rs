//! Program features: one pass over a compiled program that determines which rules need to search it.

use ferrolite_sql_bytecode::instructions::{holds_matches, index_of};
use ferrolite_sql_bytecode::{CursorType, Insn, PreparedProgram, programs};
use ferrolite_sql_runtime::virtual_tables::stand_in::opens_stand_in;

use crate::ast::tables::has_rowid;

/// What a program, or one that it calls, may contain. Only `false` is conclusive.
#[derive(Debug, Default, Clone, Copy)]
pub struct ProgramFeatures {
    /// A call of a trigger or foreign key action.
    pub calls: bool,
    /// A cursor on a table with generated columns.
    pub generated_columns: bool,
    /// A cursor on a WITHOUT ROWID table.
    pub without_rowid: bool,
    /// A cursor on a partial index.
    pub partial_index: bool,
    /// An ephemeral table or index.
    pub ephemeral: bool,
    /// A test of the counter of deferred foreign key violations.
    pub deferred_counter: bool,
    /// A hash join.
    pub hash_join: bool,
    /// A loop over an index.
    pub index_loop: bool,
    /// A RIGHT or FULL JOIN.
    pub right_join: bool,
    /// A loop over a set of rowids.
    pub rowid_set: bool,
    /// A function call.
    pub functions: bool,
    /// A test for duplicates.
    pub distinct: bool,
    /// A subquery that may run several times.
    pub subroutines: bool,
    /// A sorter.
    pub sorter: bool,
    /// An access to the stand-in of a virtual table.
    pub stand_in: bool,
    /// A write to a STRICT table.
    pub type_checks: bool,
}

impl ProgramFeatures {
    pub const UNKNOWN: Self = Self {
        calls: true,
        generated_columns: true,
        without_rowid: true,
        partial_index: true,
        ephemeral: true,
        deferred_counter: true,
        hash_join: true,
        index_loop: true,
        right_join: true,
        rowid_set: true,
        functions: true,
        distinct: true,
        subroutines: true,
        sorter: true,
        stand_in: true,
        type_checks: true,
    };

    pub fn of(program: &PreparedProgram) -> Self {
        let mut found = Self::default();
        for instruction in programs::instructions(program) {
            match instruction {
                Insn::Program { .. } => return Self::UNKNOWN,
                Insn::OpenEphemeral { .. } | Insn::OpenAutoindex { .. } | Insn::OpenDup { .. } => {
                    found.ephemeral = true;
                }
                Insn::FkIfZero { deferred: true, .. } => found.deferred_counter = true,
                Insn::HashBuild { .. } => found.hash_join = true,
                Insn::Next { cursor_id, .. } | Insn::Prev { cursor_id, .. } => {
                    found.index_loop |= index_of(program, *cursor_id).is_some();
                }
                Insn::RowSetRead { .. } => found.rowid_set = true,
                Insn::Function { .. } => found.functions = true,
                Insn::HashDistinct { .. } => found.distinct = true,
                Insn::BeginSubrtn { .. } | Insn::InitCoroutine { .. } => found.subroutines = true,
                Insn::SorterOpen { .. } => found.sorter = true,
                Insn::TypeCheck { .. } => found.type_checks = true,
                other => found.stand_in |= opens_stand_in(other),
            }
        }
        for cursor in programs::cursors(program) {
            match cursor {
                CursorType::BTreeTable(table) => {
                    found.generated_columns |= table.has_virtual_columns;
                    found.without_rowid |= !has_rowid(table);
                }
                CursorType::BTreeIndex(index) => {
                    found.ephemeral |= index.ephemeral;
                    found.right_join |= holds_matches(cursor);
                    found.partial_index |= index.where_clause.is_some();
                }
                _ => {}
            }
        }
        found
    }
}
