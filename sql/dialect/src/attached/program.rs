//! Checks the compiled program of a session that has attached databases.

use ferrolite_sql_bytecode::programs::{self, Handle};
use ferrolite_sql_bytecode::{Insn, PreparedProgram};
use ferrolite_sql_functions::refuse;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_runtime::transaction;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::TEMP_DB_ID;

use super::Usage;

/// Ensures that a statement neither writes nor locks a database of the cluster, and that the engine has compiled it
/// for the schemas that the rules have seen.
pub(crate) fn check<S: Handle>(session: &SessionContext, statement: S, usage: Usage) -> Result<S> {
    let statement = transaction::without_attached_locks(statement)?;
    let (program, attached) = (statement.get().get_program().prepared(), &session.attached);
    // A temporary trigger can reach an attached table through a temporary view, which the rules would not see.
    let reads_unnamed = |program: &PreparedProgram| {
        let is_named = |id| usage.databases.contains(id) || usage.home == Some(id);
        let mut ids = program.read_databases.iter();
        ids.any(|id| id > TEMP_DB_ID && (program.is_subprogram || !is_named(id)))
    };
    if program.change_cnt_on && programs::any(program, &reads_unnamed) {
        return refuse("a trigger cannot read an attached database");
    }
    for attachment in attached.list().iter().filter(|it| !it.is_private()) {
        let Some(id) = attachment.id() else {
            continue;
        };
        if programs::any(program, &|it| it.write_databases.get(id)) {
            return Err(attached.refuse(attachment.read_only()));
        }
        // Unless the transaction has pinned the schema of its snapshot, the engine uses the newest one.
        let version = attachment.schema.schema_version;
        if !programs::instructions(program).any(
            |it| matches!(*it, Insn::Transaction { db, schema_cookie, .. } if db == id && schema_cookie != version),
        ) {
            continue;
        }
        if session.connection.get_auto_commit() || !attached.has_read(id) {
            return Err(attached.refuse(Error::Busy));
        }
        return Err(attached.refuse(attachment.changed()));
    }
    Ok(statement)
}
