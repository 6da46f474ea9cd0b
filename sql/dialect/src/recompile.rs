//! Recompilation: keeps the [function guards](ferrolite_sql_functions::guard_functions) in a statement that is compiled again
//! after a schema change.
//!
//! The engine recompiles an outdated statement inside `step` and runs the new program at once, without guards. A
//! program can only be replaced together with its statement, whose bound parameters cannot be read. When the engine
//! calls the dialect to parse the outdated statement, it therefore receives `VALUES (?1), (?2), …` instead. Those rows
//! are bound to a new statement, which is compiled and guarded as usual.

use std::cell::Cell;
use std::num::NonZero;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ferrolite_sql_bytecode::PreparedProgram;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::{budget, transaction};
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::alloc::TryClone;
use limbo_core::schema::Schema;
use limbo_core::{
    Connection, Dialect as _, LimboError, MAIN_DB_ID, QueryMode, SqliteDialect, Statement,
    StepResult, Value,
};
use turso_parser::ast::Cmd;

use super::StatementInfo;
use crate::ddl::Definition;
use crate::scoped::Scoped;

/// The engine's own limit on recompilations in one step.
const MAX_ATTEMPTS: usize = 50;

thread_local! {
    /// The address of the text of the statement that is being stepped, and its number of parameters.
    static STEPPING: Cell<Option<(usize, usize)>> = const { Cell::new(None) };
}

/// Returns the query for the parameters if `sql` is the text of the statement that is being stepped.
pub(crate) fn parse(sql: &str) -> Option<Result<(Option<Cmd>, usize)>> {
    let stepping = STEPPING.get();
    let (_, count) = stepping.filter(|(text, _)| *text == sql.as_ptr().addr())?;
    let rows: Vec<String> = (1..=count.max(1))
        .map(|index| format!("(?{index})"))
        .collect();
    Some(SqliteDialect.parse(&format!("VALUES {}", rows.join(","))))
}

/// Steps a client's statement. If it has to be compiled again, also replaces its `info`.
pub fn step(
    client: &Arc<SessionContext>,
    statement: &mut Statement,
    info: &mut StatementInfo,
) -> Result<StepResult> {
    for _ in 0..MAX_ATTEMPTS {
        let text = statement.get_sql().as_ptr().addr();
        if statement.get_query_mode() != QueryMode::Normal {
            let (stepped, found) = crate::with_context(client, text, || statement.step());
            if let Some(found) = found {
                *info = found;
            }
            return stepped;
        }
        let program = Arc::clone(statement.get_program().prepared());
        let count = statement.parameters_count();
        // A writer has the newest schema, and a reference would make a schema change copy it.
        let pager = statement.get_pager();
        let is_reader = !program.write_databases.get(MAIN_DB_ID) && !pager.holds_write_lock();
        let of_snapshot =
            (is_reader && pager.holds_read_lock()).then(|| client.connection.current_schema());
        let restore = Scoped::set(&STEPPING, Some((text, count)));
        // The pipeline does not run for this text, so there is no result to collect.
        let stepped = client.enter(text, || statement.step());
        drop(restore);
        if Arc::ptr_eq(&program, statement.get_program().prepared()) {
            return stepped;
        }
        let reads_main = is_reader && program.read_databases.get(MAIN_DB_ID);
        let recompiled = restore_program(statement, program, count).and_then(|parameters| {
            let restored = of_snapshot.map_or(Ok(()), |it| restore_schema(client, &it));
            let recompiled = match restored.and(stepped) {
                // The session has to load the schema first.
                Ok(_) if reads_main && lacks_schema_of_snapshot(&client.connection) => {
                    Err(LimboError::SchemaUpdated)
                }
                Ok(StepResult::Row) => recompile(client, statement),
                Ok(_) => Err(LimboError::Interrupt),
                Err(error) => Err(error),
            };
            for (index, value) in (1..).filter_map(NonZero::new).zip(parameters) {
                statement.bind_at(index, value)?;
            }
            recompiled
        });
        if let Some(found) = recompiled? {
            *info = found;
        }
        // The target of a DROP TABLE has become a virtual table. The next run does not step the placeholder.
        if let Some(Definition::VirtualTable(_)) = info.definition.as_deref() {
            return Ok(StepResult::Busy);
        }
        // The session decides whether the new program needs a savepoint, and may run on this thread.
        let program = statement.get_program().prepared();
        if program.change_cnt_on || client.functions.may_block(program) {
            return Ok(StepResult::Yield);
        }
    }
    Err(LimboError::SchemaUpdated)
}

/// Whether a connection is in a read transaction, and has another schema than its snapshot.
pub fn lacks_schema_of_snapshot(connection: &Connection) -> bool {
    if connection.get_auto_commit() {
        return false;
    }
    let pager = connection.get_pager();
    if !pager.holds_read_lock() || pager.holds_write_lock() {
        return false;
    }
    let version = connection.current_schema().schema_version;
    // The statement itself reports a header that cannot be read.
    pager.get_schema_cookie_cached() != Some(version)
        && (connection.read_schema_version()).is_ok_and(|stored| stored != version)
}

/// Gives a transaction the schema of its snapshot again. The engine adopts the newest one before it recompiles.
fn restore_schema(client: &SessionContext, of_snapshot: &Arc<Schema>) -> Result {
    let connection = &client.connection;
    if connection.current_schema().schema_version == of_snapshot.schema_version {
        return Ok(());
    }
    let copy = Schema::try_clone(of_snapshot).map_err(LimboError::from)?;
    connection.with_schema_mut(|schema| *schema = copy)?;
    if client.is_rewritten(of_snapshot) {
        client.mark_rewritten(&connection.current_schema());
    }
    Ok(())
}

/// Returns the rows of the query for the parameters, and puts the outdated program back. If it cannot be compiled now, the next run tries
/// again.
fn restore_program(
    statement: &mut Statement,
    outdated: Arc<PreparedProgram>,
    count: usize,
) -> Result<Vec<Value>> {
    let rows = budget::unstoppable(|| {
        statement.reset()?;
        statement.run_collect_rows()
    });
    let outdated = outdated.bind(Arc::clone(&statement.get_program().connection));
    let pager = Arc::clone(statement.get_pager());
    *statement = Statement::new(outdated, pager, QueryMode::Normal, 0);
    Ok(rows?.into_iter().flatten().take(count).collect())
}

fn recompile(
    client: &Arc<SessionContext>,
    statement: &mut Statement,
) -> Result<Option<StatementInfo>> {
    budget::borrowed_thread::refuse_compilation()?;
    let sql = statement.get_sql();
    let (compiled, findings) = crate::with_stable_schema(client, || compile(client, sql))?;
    *statement = compiled;
    // A check can fail after some rows have changed. Only the session knows whether temporary tables can have a journal.
    let program = statement.get_program().prepared();
    if program.change_cnt_on
        && program.write_databases.iter().all(|id| id == MAIN_DB_ID)
        && transaction::needs_journal(program)
    {
        let journal = &program.needs_stmt_subtransactions;
        journal.store(true, Ordering::Relaxed);
    }
    Ok(findings)
}

fn compile(client: &Arc<SessionContext>, sql: &str) -> Result<(Statement, Option<StatementInfo>)> {
    let (compiled, findings) = crate::with_context(client, sql.as_ptr().addr(), || {
        let compile = || budget::compilation::interruptible(|| client.connection.consume_stmt(sql));
        crate::replaced_functions::compiling(true, compile)
    });
    let (compiled, _) = compiled?.ok_or(LimboError::SchemaUpdated)?;
    *client.attached.home.lock() = findings.as_ref().and_then(|it| it.attached.home);
    let unknown = StatementInfo::default();
    let finished = super::finish(client, compiled, findings.as_ref().unwrap_or(&unknown))?;
    Ok((finished, findings))
}
