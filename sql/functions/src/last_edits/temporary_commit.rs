//! Charges the commit of temporary tables and private databases, while their statement can still fail.
//!
//! The engine commits them in the instruction that ends a statement, and then holds each changed page twice. Its pagers for
//! them are private, so the program itself reads their sizes.

use std::sync::Arc;

use ferrolite_sql_bytecode::instructions::{is_called, numbered};
use ferrolite_sql_bytecode::native;
use ferrolite_sql_bytecode::{Insn, PreparedProgram, programs};
use ferrolite_sql_runtime::budget::temp_files::{self, Commit};
use ferrolite_sql_runtime::transaction::INFALLIBLE_FUNCTION;
use ferrolite_sql_runtime::virtual_tables::state::State;
use limbo_core::{Connection, MAIN_DB_ID, Register, Value};

use crate::arguments::Result;

fn written(program: &PreparedProgram) -> impl Iterator<Item = usize> {
    let changes_pages = |it: &Insn| matches!(it, Insn::OpenWrite { .. } | Insn::Program { .. });
    // Freed pages are not written, and a DROP must remain possible when nothing else fits.
    let drops = |it: &Insn| matches!(it, Insn::Destroy { .. });
    let databases = program.write_databases.iter();
    databases.filter(move |id| {
        *id != MAIN_DB_ID
            && !is_called(program)
            && programs::instructions(program).any(changes_pages)
            && !programs::instructions(program).any(drops)
    })
}

pub(super) fn is_needed(program: &PreparedProgram) -> bool {
    written(program).next().is_some()
}

pub(super) fn edit(program: &mut PreparedProgram, connection: &Arc<Connection>) -> Result {
    let mut checks = Vec::new();
    for db in written(program).collect::<Vec<_>>() {
        let dest = programs::allocate(program, 1);
        // It needs no statement journal: a stopped write to such a database ends its transaction.
        let charge = native::call(
            connection,
            INFALLIBLE_FUNCTION,
            (dest, 1),
            dest,
            move |connection, it| charge(connection, db, it),
        )?;
        checks.extend([Insn::PageCount { db, dest }, charge]);
    }
    let ends = numbered(program).filter(|(_, it)| matches!(it, Insn::Halt { .. }));
    let ends = ends.take_while(|_| !checks.is_empty());
    for address in ends.map(|(address, _)| address).collect::<Vec<_>>() {
        programs::insert_before(program, address, checks.clone())?;
    }
    Ok(())
}

/// Charges the database with this number for the page count in the register.
fn charge(connection: &Arc<Connection>, db: usize, registers: &[Register]) -> Result<Value> {
    let pages = registers.first().and_then(|it| it.get_value().as_int());
    let page_bytes = u64::from(connection.get_page_size().get());
    let bytes = pages.unwrap_or(0).unsigned_abs() * page_bytes;
    let state = State::of(connection)?;
    let commit = if state.savepoints.get().is_some_and(|it| it.has_named()) {
        Commit::AfterSavepoint
    } else if connection.get_auto_commit() {
        Commit::Now
    } else {
        Commit::Later
    };
    temp_files::admit_commit(db, bytes, commit)?;
    Ok(Value::Null)
}
