//! OR IGNORE does not apply to the errors of triggers and foreign key actions.
//!
//! ```sql
//! CREATE TRIGGER g AFTER INSERT ON t BEGIN INSERT INTO log(rowid) VALUES (NEW.a); END;
//! INSERT OR IGNORE INTO t VALUES ('text');    -- datatype mismatch
//! ```
//!
//! The clause is compiled into jumps, also in the triggers that inherit it. An error that a subprogram still raises is
//! therefore a type error, or comes from a DELETE trigger or a foreign key action, which inherit nothing. The engine
//! drops it if the calling program is marked with IGNORE, and keeps what the subprogram has written so far. A trigger
//! has the mark if its last INSERT or UPDATE has the clause. The mark has no other effect, and is removed.

use std::sync::atomic::Ordering;

use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{PreparedProgram, programs};
use ferrolite_sql_runtime::transaction;
use ferrolite_sql_syntax::ast::visit::Result;
use turso_parser::ast::ResolveType;

pub(crate) fn may_apply(statement: &PreparedProgram) -> bool {
    statement.change_cnt_on
        && transaction::calls(statement)
        && programs::any(statement, &|it| it.resolve_type == ResolveType::Ignore)
}

pub(crate) fn edit(program: &mut PreparedProgram) -> Result<Recognition> {
    if program.resolve_type == ResolveType::Ignore {
        program.resolve_type = ResolveType::Abort;
        let journal = &program.needs_stmt_subtransactions;
        journal.fetch_or(!program.is_subprogram, Ordering::Relaxed);
    }
    Ok(Recognition::Complete)
}
