//! OR ROLLBACK ends the transaction only for a conflict, not for a value of the wrong type.
//!
//! ```sql
//! INSERT OR ROLLBACK INTO t(rowid) VALUES ('text');    -- datatype mismatch, and the transaction continues
//! ```
//!
//! The engine applies the clause to every error of a constraint or a type. It is therefore moved from the program to the
//! instructions that report a conflict.

use std::sync::atomic::Ordering;

use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, programs};
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::ResolveType;

use super::insert_program;
use crate::virtual_table_writes::rows;

pub(crate) fn applies(statement: &PreparedProgram) -> bool {
    let checks_type = |it: &Insn| matches!(it, Insn::MustBeInt { .. } | Insn::TypeCheck { .. });
    statement.resolve_type == ResolveType::Rollback
        // A virtual table reports its conflicts without such an instruction.
        && !programs::any(statement, &rows::applies)
        && programs::any(statement, &|it| programs::instructions(it).any(checks_type))
}

pub(crate) fn edit(statement: &mut PreparedProgram) -> Result<Recognition> {
    if applies(statement) {
        insert_program::resolve_conflicts(statement, 0, ResolveType::Rollback);
        statement.resolve_type = ResolveType::Abort;
        let journal = &statement.needs_stmt_subtransactions;
        journal.store(true, Ordering::Relaxed);
    }
    Ok(Recognition::Complete)
}
