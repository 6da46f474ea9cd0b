//! An estimate of the memory that a prepared statement keeps between its runs.
//!
//! The engine does not report it. The constants are fitted to the growth of a process that prepares thousands of statements
//! of one form; `tests/faults/limits` repeats that comparison.

use std::collections::HashSet;
use std::sync::Arc;

use ferrolite_sql_bytecode::programs;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, Subprogram};

use super::Statement;

/// The small allocations that every program has.
const PROGRAM_BYTES: usize = 2048;
/// What an instruction owns, and its share of the query plans and expressions that the program retains.
const INSTRUCTION_BYTES: usize = 64;
/// A cursor's slots in the statement, and its table reference.
const CURSOR_BYTES: usize = 1024;
/// The plan of a subquery or view that runs as a coroutine or fills a table.
const SUBQUERY_BYTES: usize = 10 << 10;
/// A result column's expression, names and descriptions.
const COLUMN_BYTES: usize = 640;
/// A register or a parameter.
const VALUE_BYTES: usize = 64;
/// The copies of the SQL: the text itself, and the literals and column names that are taken from it.
const TEXT_COPIES: usize = 4;

impl Statement {
    /// Returns an estimate of the statement's memory while it does not run and has no bound values, in bytes. It changes
    /// when the statement is compiled for a new schema.
    pub fn memory_bytes(&mut self) -> usize {
        let own = size_of::<Self>() + size_of::<limbo_core::Statement>();
        let parameters = self.parameter_count * VALUE_BYTES;
        own + parameters + self.shape().program_bytes()
    }
}

/// The size of a program, with its triggers and foreign key actions.
pub(super) fn program_bytes(program: &PreparedProgram) -> usize {
    let (mut bytes, mut open, mut seen) = (0, vec![program], HashSet::new());
    while let Some(program) = open.pop() {
        bytes += size_of::<PreparedProgram>()
            + PROGRAM_BYTES
            + programs::list_bytes(program)
            + programs::len(program) * INSTRUCTION_BYTES
            + programs::cursors(program).len() * CURSOR_BYTES
            + program.result_columns.len() * COLUMN_BYTES
            + programs::registers(program) * VALUE_BYTES
            + program.sql.len() * TEXT_COPIES;
        for instruction in programs::instructions(program) {
            match instruction {
                // A literal may come from a view or a trigger.
                Insn::String8 { value, .. } => bytes += 2 * value.len(),
                Insn::Blob { value, .. } => bytes += 3 * value.len(),
                Insn::InitCoroutine { .. } | Insn::OpenEphemeral { .. } => bytes += SUBQUERY_BYTES,
                Insn::Program {
                    program: Subprogram::PreparedProgram(called),
                    ..
                } if seen.insert(Arc::as_ptr(called)) => open.push(called),
                _ => {}
            }
        }
    }
    bytes
}
