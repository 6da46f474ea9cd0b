//! Compilation of a statement while another one runs: a [subquery of an upsert](ferrolite_sql_corrections::compat::upsert_subquery), or a
//! [statement of a virtual table](ferrolite_sql_runtime::virtual_tables::statements).
//!
//! The subquery has passed through the rules up to `upsert_subquery` as part of its statement, and now passes through the
//! rest. It is not compiled as one of the engine's own statements, which cannot call the functions of the dialect.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use ferrolite_sql_bytecode::{PreparedProgram, programs};
use ferrolite_sql_corrections::compat::upsert_subquery;
use ferrolite_sql_corrections::workarounds::canonical_names;
use ferrolite_sql_corrections::workarounds::evaluation::safe_plan;
use ferrolite_sql_runtime::context::{self, temporary};
use ferrolite_sql_runtime::virtual_tables::State;
use ferrolite_sql_syntax::ast::from_clause;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::expansion;
use ferrolite_sql_syntax::stage::rewrite::Owner;
use ferrolite_sql_syntax::stage::schema_features::SchemaFeatures;
use limbo_core::{Connection, PrepareContext, QueryMode, Statement};
use turso_parser::ast::{Cmd, SelectTable, Stmt};

use super::attached::Catalog;
use super::{SessionContext, StatementInfo, rewrites, stages};

/// The number of programs that are kept for the following rows of a statement.
const MAX_PROGRAMS: usize = 32;

/// Returns `None` if the text is not a query. The caller must [nest](ferrolite_sql_runtime::transaction::Nested) the statement.
pub(crate) fn prepare(session: &Arc<SessionContext>, sql: &str) -> Result<Option<Statement>> {
    let connection = &session.connection;
    let settings = PrepareContext::from_connection(connection);
    let known = context::with_queries(|programs| {
        programs.retain(|it| it.prepare_context == settings);
        programs.iter().find(|it| it.sql == sql).cloned()
    });
    if let Some(program) = known.flatten() {
        let (program, pager) = (program.bind(Arc::clone(connection)), connection.get_pager());
        return Ok(Some(Statement::new(program, pager, QueryMode::Normal, 0)));
    }
    Ok(
        safe_plan::with_fallback(|| compile(session, sql, None))?.inspect(|statement| {
            context::with_queries(|programs| {
                programs.truncate(MAX_PROGRAMS - 1);
                programs.push(Arc::clone(statement.get_program().prepared()));
            });
        }),
    )
}

/// Fails if a subquery of an upsert in a statement's programs is invalid. Otherwise only a row that conflicts would reveal that.
pub(crate) fn check(
    session: &Arc<SessionContext>,
    statement: &PreparedProgram,
    info: &StatementInfo,
) -> Result {
    let writing = programs::all(statement).take_while(|_| statement.change_cnt_on);
    let queries: BTreeSet<&str> = writing.flat_map(upsert_subquery::queries).collect();
    queries.into_iter().try_for_each(|sql| {
        let compile = || safe_plan::with_fallback(|| compile(session, sql, Some(info)));
        session.enter(0, compile).map(drop)
    })
}

/// `checked` describes the statement if that is not running yet.
fn compile(
    session: &Arc<SessionContext>,
    sql: &str,
    checked: Option<&StatementInfo>,
) -> Result<Option<Statement>> {
    let trace = session.trace.get();
    let (Some(Cmd::Stmt(mut stmt @ Stmt::Select(_))), _) = stages::parse(sql, None)? else {
        return Ok(None);
    };
    let home = checked.map_or_else(|| *session.attached.home.lock(), |it| it.attached.home);
    let catalog = Catalog::of(session, home)?;
    let schemas = catalog.home_schemas();
    let overlay = (!session.attached.is_empty())
        .then(|| catalog.overlay())
        .transpose()?;
    let scope = Scope::of(overlay.as_deref().unwrap_or(schemas.visible()));
    upsert_subquery::affinity::restore(&mut stmt, &scope)?;
    let measured = expansion::check(&stmt, scope.schema)?;
    measured.check_rewritten(&stmt, scope.schema)?;
    let owner = Owner::Session {
        session,
        schemas,
        schema_has: SchemaFeatures::UNKNOWN,
        optimizes: session.optimizes() && !temporary::hides_tables(scope.schema),
    };
    rewrites::resume(owner, &mut stmt, &scope, measured, trace)?;
    canonical_names::rewrite_nested(session, &mut stmt)?;
    if overlay.is_some() {
        let mut info = StatementInfo::default();
        catalog.restore(&mut stmt, &mut info)?;
        if checked.is_none() {
            session.attached.note_reads(info.attached.databases);
        }
    }
    let statement = session.connection.prepare_translated_stmt(stmt, sql)?;
    // The query only reads, so it needs no statement journal.
    let program = statement.get_program().prepared();
    let journal = &program.needs_stmt_subtransactions;
    journal.store(false, Ordering::Relaxed);
    super::finish(session, statement, &StatementInfo::default()).map(Some)
}

/// Compiles a statement on a shadow table or on external content. Only a view or a virtual table needs the rules.
pub(crate) fn for_virtual_table(connection: &Arc<Connection>, sql: &str) -> Result<Statement> {
    safe_plan::with_fallback(|| compile_for_table(connection, sql))
}

fn compile_for_table(connection: &Arc<Connection>, sql: &str) -> Result<Statement> {
    if let Some(session) = State::of(connection)?.session.get().and_then(Weak::upgrade)
        && let (Some(Cmd::Stmt(mut stmt @ Stmt::Select(_))), _) = stages::parse(sql, None)?
        && let mut info = StatementInfo::default()
        && Catalog::of(&session, None)?.reads_attached(&mut stmt)?
    {
        stages::for_attached(&session, None, &mut stmt, &mut info)?;
        let statement = connection.prepare_translated_stmt(stmt, sql)?;
        return super::adjust(&session, statement, &info);
    }
    let session = context::current().filter(|it| Arc::ptr_eq(&it.connection, connection));
    if let Some(session) = session
        && let (Some(Cmd::Stmt(Stmt::Select(mut query))), _) = stages::parse(sql, None)?
    {
        let schemas = session.temporary.over(connection.current_schema())?;
        let scope = Scope::of(schemas.visible());
        let is_ordinary = from_clause::froms(&mut query).all(|from| match &*from.select {
            SelectTable::Table(name, ..) => {
                scope.table(name).is_some_and(|it| it.btree().is_some())
            }
            _ => false,
        });
        if !is_ordinary {
            let owner = Owner::Session {
                session: &session,
                schemas: &schemas,
                schema_has: SchemaFeatures::UNKNOWN,
                optimizes: !temporary::hides_tables(scope.schema),
            };
            let (mut stmt, mut info) = (Stmt::Select(query), StatementInfo::default());
            rewrites::rewrite(owner, &mut stmt, &scope, &mut info, None)?;
            return super::finish(
                &session,
                connection.prepare_translated_stmt(stmt, sql)?,
                &info,
            );
        }
    }
    super::guard_functions(connection.prepare(sql)?)
}
