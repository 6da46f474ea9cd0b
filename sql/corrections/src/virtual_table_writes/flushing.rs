//! The flushes within a client's statement.
//!
//! The engine calls nothing before an autocommit, so a program that writes to a virtual table flushes before it halts,
//! unless its session has [deferred](State::defer_flush) that and the buffers are small enough. A program that uses a
//! shadow table directly also flushes at its start and after each row. As part of the program, these flushes are covered
//! by its statement journal and its budget, and follow each recompilation.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ferrolite_sql_bytecode::instructions::numbered;
use ferrolite_sql_bytecode::programs::{self, Handle};
use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::verifier::keys;
use ferrolite_sql_bytecode::{CursorType, Insn, PreparedProgram};
use ferrolite_sql_runtime::budget;
use ferrolite_sql_runtime::context::Result;
use ferrolite_sql_runtime::virtual_tables::{self, State, stand_in, state};
use limbo_core::{Connection, QueryMode, TEMP_DB_ID, Value};
use turso_parser::ast::ResolveType;

use super::calls;

/// Adds the flushes to a statement whose triggers are complete.
pub fn add<S: Handle>(statement: S) -> Result<S> {
    let program = statement.get().get_program();
    let writes = stand_in::is_used(program.prepared());
    let connection = &Arc::clone(&program.connection);
    let uses_shadow = programs::any(program.prepared(), &|it| uses_shadow_table(it, connection));
    if !(writes || uses_shadow) || statement.get().get_query_mode() != QueryMode::Normal {
        return Ok(statement);
    }
    programs::with_program(statement, |mut shared| {
        let program = Arc::make_mut(&mut shared);
        add_start(program, connection, writes, uses_shadow)?;
        if writes {
            add_ends(program, connection)?;
        }
        Ok(shared)
    })
}

/// Returns whether an error may end a program and keep its changes so far.
pub fn may_keep_changes(program: &PreparedProgram) -> bool {
    keys::may_end_with(program, ResolveType::Fail)
}

pub(super) fn uses_shadow_table(program: &PreparedProgram, connection: &Connection) -> bool {
    let is_shadow = |name: &str| {
        name.rsplit_once('_').is_some_and(|(owner, _)| {
            let owners = ["main", "temp"].into_iter();
            let mut owners = owners.filter_map(|it| virtual_tables::find(connection, it, owner));
            owners.any(|owner| owner.shadow_names().any(|it| it.eq_ignore_ascii_case(name)))
        })
    };
    let has_cursor = programs::cursors(program).any(|cursor| match cursor {
        CursorType::BTreeTable(table) => is_shadow(&table.name),
        CursorType::BTreeIndex(index) => is_shadow(&index.table_name),
        _ => false,
    });
    let is_shadow_root = |root| {
        connection
            .current_schema()
            .table_name_for_root_page(root)
            .is_some_and(is_shadow)
    };
    has_cursor
        || programs::instructions(program)
            .any(|it| matches!(it, Insn::ClearBtree { root, .. } if is_shadow_root(*root)))
}

fn add_start(
    program: &mut PreparedProgram,
    connection: &Arc<Connection>,
    writes: bool,
    uses_shadow: bool,
) -> Result {
    let may_keep_changes = may_keep_changes(program);
    let started = programs::allocate(program, 1);
    let start = calls::instruction(connection, (started, 0), started, move |connection, _| {
        if writes {
            let state = State::of(connection)?;
            let mut run = state.run.lock();
            (run.rows, run.next_slice) = (0, None);
            // After FAIL the engine commits at once. The session avoids this case with a savepoint where it can.
            run.flushes_each_row = uses_shadow || may_keep_changes && connection.get_auto_commit();
        }
        if uses_shadow {
            budget::unstoppable(|| state::close_writers(connection))?;
        }
        Ok(Value::from_i64(1))
    })?;
    // The second instruction follows the start of the transactions, but may also be the top of a loop.
    let skip = Insn::NotNull {
        reg: started,
        target_pc: programs::target(programs::len(program) + 2),
    };
    programs::insert_before(program, 1, [skip, start])
}

/// All changes precede the first row of RETURNING, after which the client may reset the statement.
fn add_ends(program: &mut PreparedProgram, connection: &Arc<Connection>) -> Result {
    program
        .needs_stmt_subtransactions
        .store(true, Ordering::Relaxed);
    // The journal of a later statement need not cover the temporary database.
    let may_defer = !program.write_databases.get(TEMP_DB_ID);
    let unused = programs::allocate(program, 1);
    let end = calls::instruction(connection, (unused, 0), unused, move |connection, _| {
        let state = State::of(connection)?;
        if !(may_defer && state.is_flush_deferred() && state.writers.may_stay_open()) {
            state::close_writers(connection)?;
        }
        Ok(Value::Null)
    })?;
    let is_end = |it: &Insn| matches!(it, Insn::Halt { err_code: 0, .. } | Insn::ResultRow { .. });
    let ends: Vec<_> = numbered(program)
        .filter_map(|(address, it)| is_end(it).then_some(address))
        .collect();
    Recognition::complete_if(!ends.is_empty()).require(&"the writer of virtual tables")?;
    ends.into_iter()
        .try_for_each(|address| programs::insert_before(program, address, [end.clone()]))
}
