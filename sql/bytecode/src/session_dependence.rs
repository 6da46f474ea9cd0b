//! Detection of a compiled [program](super::programs) whose result can depend on its session.

use limbo_core::PreparedProgram;
use limbo_core::vdbe::insn::Insn;

use super::instructions::numbered;

/// The functions that report the state of their session.
const SESSION_FUNCTIONS: [&str; 5] = [
    "changes",
    "total_changes",
    "last_insert_rowid",
    "is_autocommit",
    "conn_txn_id",
];

/// Whether a query calls one of those functions, also through a view, or reads a virtual table, which may be a PRAGMA.
pub fn depends_on_session(program: &PreparedProgram) -> bool {
    numbered(program).any(|(_, instruction)| match instruction {
        Insn::Function { func, .. } => SESSION_FUNCTIONS.contains(&func.func.to_string().as_str()),
        Insn::VOpen { .. } => true,
        _ => false,
    })
}
