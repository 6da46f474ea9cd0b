//! The stages of the [pipeline](super::pipeline): what the rules of each can see, and the drivers that run them.
//!
//! A client's statement passes through all stages. The ASTs of triggers, indexes and tables pass only through
//! the [rewrites](super::rewrites).

use std::cell::Cell;
use std::sync::Arc;

use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::context::temporary::{self, Schemas};
use ferrolite_sql_runtime::rule::{self, Snapshot, Stage, Trace};
use ferrolite_sql_schema::create_table_text::StoredText;
use ferrolite_sql_syntax::ast::scope::Scope;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::ast::{patterns, triggers, work_limit};
use ferrolite_sql_syntax::expansion;
use ferrolite_sql_syntax::parser::balance_and_or::EditedText;
use ferrolite_sql_syntax::stage::rewrite::{Owner, Validity};
use ferrolite_sql_syntax::stage::schema_features::SchemaFeatures;
use ferrolite_sql_text::lexer::Scanner;
use limbo_core::schema::Schema;
use limbo_core::{Dialect as _, LimboError, PrepareContext, SqliteDialect};
use turso_parser::ast::{Cmd, Stmt};

use super::attached::{self, Catalog};
use super::pipeline::{ANALYSIS, INPUT, PARSE, PREPARATION, TEXT};
use super::rewrites::rewrite;
use super::statement_info::{self, StatementInfo};
use super::trigger_bodies;

/// The first statement of a text, and the offset of its end.
type Parsed = (Option<Cmd>, usize);

/// The text of a client's statement, before the engine receives it.
#[derive(Debug)]
pub(crate) struct Input<'a> {
    pub(crate) sql: &'a str,
    /// The replacement for the text.
    pub(crate) edited: Option<EditedText>,
}

/// The text of a client's statement, before it is parsed.
#[derive(Debug)]
pub(crate) struct Text<'a> {
    /// The text as the client sent it. Further statements may follow.
    pub(crate) sql: &'a str,
    /// Its first token, or `""`.
    first: &'a str,
    /// The replacement for a CREATE TABLE.
    pub(crate) table: Option<StoredText>,
    /// The replacement for an ALTER TABLE or a CREATE INDEX.
    pub(crate) alter: Option<EditedText>,
}

/// The result of the engine's parser.
#[derive(Debug)]
pub(crate) struct Parse<'a> {
    pub(crate) sql: &'a str,
    pub(crate) result: Result<Parsed>,
}

/// A client's statement while the session's schema can still be changed.
pub(crate) struct Preparation<'a> {
    pub(crate) stmt: &'a mut Stmt,
    pub(crate) session: &'a Arc<SessionContext>,
    /// Whether the table or view that the statement changes is temporary.
    pub(crate) on_temporary: bool,
}

/// A client's statement as it was written, with the schemas that it is compiled against.
pub(crate) struct Analysis<'a> {
    pub(crate) stmt: &'a mut Stmt,
    pub(crate) session: &'a SessionContext,
    /// The statement's text as the client sent it.
    pub(crate) sent: &'a str,
    /// The text that was parsed.
    pub(crate) parsed: &'a str,
    /// False under EXPLAIN.
    pub(crate) is_run: bool,
    pub(crate) on_temporary: bool,
    pub(crate) schemas: &'a Schemas,
    /// The schema of the table that the statement changes.
    pub(crate) target: &'a Schema,
    pub(crate) schema_has: SchemaFeatures,
    pub(crate) info: &'a mut StatementInfo,
}

impl Text<'_> {
    #[inline]
    pub(crate) fn begins_with(&self, keyword: &str) -> bool {
        self.first.eq_ignore_ascii_case(keyword)
    }
}

impl Stage for Input<'static> {
    type Input<'a> = Input<'a>;

    fn snapshot(input: &Input<'_>) -> Snapshot {
        Snapshot::of(&input.edited)
    }
}

impl Stage for Text<'static> {
    type Input<'a> = Text<'a>;

    fn snapshot(input: &Text<'_>) -> Snapshot {
        Snapshot::of(input)
    }
}

impl Stage for Parse<'static> {
    type Input<'a> = Parse<'a>;

    fn snapshot(input: &Parse<'_>) -> Snapshot {
        Snapshot::of(input.result.as_ref().ok())
    }
}

impl Stage for Preparation<'static> {
    type Input<'a> = Preparation<'a>;

    fn snapshot(input: &Preparation<'_>) -> Snapshot {
        Snapshot::of((&input.stmt, input.on_temporary))
            .with_schema(Some(input.session.connection.current_schema()))
            .with_schema(input.session.temporary.schema())
    }
}

impl Stage for Analysis<'static> {
    type Input<'a> = Analysis<'a>;

    fn snapshot(input: &Analysis<'_>) -> Snapshot {
        // This changes when the engine reloads its temporary schema.
        let context = PrepareContext::from_connection(&input.session.connection);
        Snapshot::of((&input.stmt, &input.info, context))
    }
}

/// Returns the text that the engine must receive instead of a client's text, if the two differ.
pub fn edit_input(session: &SessionContext, sql: &str) -> Result<Option<EditedText>> {
    let mut input = Input { sql, edited: None };
    rule::run_unrolled(INPUT, &mut input, session.trace.get())?;
    Ok(input.edited)
}

/// Parses the first statement of a client's text, runs the remaining rules, and [reports](statement_info::report) the result.
pub(crate) fn for_session(session: &Arc<SessionContext>, sql: &str) -> Result<Parsed> {
    statement_info::retract();
    let trace = session.trace.get();
    let mut text = Text {
        sql,
        first: Scanner::new(sql).next().map_or("", |token| token.text),
        table: None,
        alter: None,
    };
    rule::run_unrolled(TEXT, &mut text, trace)?;
    let (mut cmd, end, parsed) = match (&text.table, &text.alter) {
        (Some(table), _) => (parse(&table.text, trace)?.0, table.next, &*table.text),
        (None, Some(alter)) => {
            let (cmd, end) = parse(&alter.text, trace)?;
            (cmd, alter.origin(end), &alter.text[..end])
        }
        (None, None) => {
            let (cmd, end) = parse(sql, trace)?;
            (cmd, end, &sql[..end])
        }
    };
    let is_run = matches!(cmd, Some(Cmd::Stmt(_)));
    let Some(Cmd::Stmt(stmt) | Cmd::Explain(stmt) | Cmd::ExplainQueryPlan { stmt, .. }) = &mut cmd
    else {
        return Ok((cmd, end));
    };

    attached::select_arguments(stmt)?;
    let home = match session.attached.is_empty() {
        true => None,
        false => attached::resolve_target(session, stmt)?,
    };
    if home.is_some() {
        attached::prepare_private(stmt, &sql[..end])?;
        let mut info = StatementInfo::default();
        for_attached(session, home, stmt, &mut info)?;
        info.other_schemas = session.other_schemas();
        statement_info::report(session, info)?;
        return Ok((cmd, end));
    }

    let mut preparation = Preparation {
        stmt,
        session,
        on_temporary: false,
    };
    rule::run_unrolled(PREPARATION, &mut preparation, trace)?;
    let on_temporary = preparation.on_temporary;

    let schemas = session
        .temporary
        .over(session.connection.current_schema())?;
    let schema_has = SchemaFeatures::for_statement(session, &schemas, stmt);
    let mut info = StatementInfo::default();
    let mut analysis = Analysis {
        target: schemas.of_target(stmt),
        schema_has,
        stmt,
        session,
        sent: &sql[..end],
        parsed,
        is_run,
        on_temporary,
        schemas: &schemas,
        info: &mut info,
    };
    rule::run_unrolled(ANALYSIS, &mut analysis, trace)?;

    let owner = Owner::Session {
        session,
        schemas: &schemas,
        schema_has,
        optimizes: session.optimizes() && !temporary::hides_tables(schemas.visible()),
    };
    let scope = Scope::of(schemas.visible());
    if session.attached.is_empty() || !for_attached(session, None, stmt, &mut info)? {
        work_limit::interruptible(|| rewrite(owner, stmt, &scope, &mut info, trace))?;
    }
    info.has_virtual_tables = schema_has.virtual_tables
        && (patterns::is_dml(stmt) || matches!(stmt, Stmt::DropTable { .. }));
    info.is_optimized = session.optimizes();
    info.foreign_key_actions = session.settings().foreign_key_actions();
    info.schema_version = Some(schemas.main().schema_version);
    info.other_schemas = session.other_schemas();
    drop(scope);
    drop(schemas);
    statement_info::report(session, info)?;
    Ok((cmd, end))
}

/// Rewrites a statement that may use [`attached`] databases. Returns false, and does nothing, if it uses none.
pub(crate) fn for_attached(
    session: &SessionContext,
    home: Option<usize>,
    stmt: &mut Stmt,
    info: &mut StatementInfo,
) -> Result<bool> {
    let catalog = Catalog::of(session, home)?;
    work_limit::interruptible(|| {
        let Some(overlay) = catalog.flatten(stmt, info)? else {
            return Ok(false);
        };
        let owner = Owner::Session {
            session,
            schemas: catalog.home_schemas(),
            schema_has: SchemaFeatures::UNKNOWN,
            optimizes: session.optimizes() && !temporary::hides_tables(&overlay),
        };
        rewrite(owner, stmt, &Scope::of(&overlay), info, session.trace.get())?;
        info.is_optimized = session.optimizes();
        catalog.restore(stmt, info).map(|()| true)
    })
}

/// Parses the first statement of `sql`.
pub(crate) fn parse(sql: &str, trace: Option<&Trace>) -> Result<Parsed> {
    let result = SqliteDialect.parse(sql);
    let mut parse = Parse { sql, result };
    rule::run_unrolled(PARSE, &mut parse, trace)?;
    parse.result
}

/// Rewrites a statement of the main schema: a table, an index, or a command of a trigger.
pub(crate) fn for_schema(stmt: &mut Stmt, scope: &Scope<'_>, trace: Option<&Trace>) -> Result {
    rewrite(
        Owner::Schema,
        stmt,
        scope,
        &mut StatementInfo::default(),
        trace,
    )
}

/// Rewrites the body of a temporary trigger when it is created or reloaded. Returns whether a command is rejected.
pub(crate) fn for_temporary_trigger(
    stmt: &mut Stmt,
    schemas: &Schemas,
    validity: Validity,
    trace: Option<&Trace>,
) -> Result<bool> {
    expansion::check(stmt, schemas.visible())?;
    let schema = schemas.of_target(stmt);
    let Stmt::CreateTrigger {
        tbl_name,
        event,
        when_clause,
        commands,
        ..
    } = stmt
    else {
        return Ok(false);
    };
    let mut scope = Scope::of(schemas.visible());
    scope.sources = triggers::scope(schema, tbl_name.name.as_str(), event).sources;
    let owner = Owner::TemporaryTrigger(schemas, validity);
    let is_interrupted = Cell::new(false);
    let rewrite = |stmt: &mut Stmt| {
        let done = rewrite(owner, stmt, &scope, &mut StatementInfo::default(), trace);
        is_interrupted.update(|was| was || matches!(done, Err(LimboError::Interrupt)));
        done
    };
    let is_rejected =
        trigger_bodies::rewrite(when_clause.as_deref_mut(), commands, validity, rewrite);
    match is_interrupted.get() {
        true => Err(LimboError::Interrupt),
        false => Ok(is_rejected),
    }
}
