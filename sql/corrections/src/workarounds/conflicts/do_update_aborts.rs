//! A constraint violation in DO UPDATE aborts the statement, whatever its OR clause says.
//!
//! ```sql
//! INSERT OR ROLLBACK INTO t VALUES (1, 'a') ON CONFLICT (id) DO UPDATE SET name = 'taken'
//! ```
//!
//! The engine applies the statement's OR FAIL or OR ROLLBACK to every violation whose instruction names no resolution.
//! Those are the violations in DO UPDATE, and in the triggers and foreign key actions that the OR clause does not reach.
//! The compiled program is edited to name ABORT for them.

use ferrolite_sql_bytecode::PreparedProgram;
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::ResolveType;

use super::insert_program;

pub(crate) fn may_apply(statement: &PreparedProgram) -> bool {
    matches!(
        statement.resolve_type,
        ResolveType::Fail | ResolveType::Rollback
    )
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    let start = match insert_program::write(program) {
        _ if program.is_subprogram => 0,
        Some(write) => write.address,
        None => {
            return Ok(Recognition::complete_if(!insert_program::assigns_rowids(
                program,
            )));
        }
    };
    insert_program::resolve_conflicts(program, start, ResolveType::Abort);
    Ok(Recognition::Complete)
}
