//! SQL dialect: makes the engine behave like SQLite.
//!
//! The engine calls a [dialect](limbo_core::Dialect) to parse each statement before it compiles it. Where the engine
//! would interpret a statement differently from SQLite, or not at all, this dialect returns an AST that means to the
//! engine what the statement means to SQLite. The engine itself is unchanged, and stock `sqlite3` can read what is
//! stored.
//!
//! Each check or rewrite is a named [rule](ferrolite_sql_runtime::rule). Those of the [`pipeline`] prepare a statement. The
//! corrections and the optimizer then [rewrite its AST](rewrites) and [edit its program](programs). Schema changes are in
//! [`ddl`], and PRAGMAs in [`pragma`].
//!
//! The [`context`] identifies the session that sent a statement. Statements that the engine parses for itself are not
//! rewritten, but the ASTs that it keeps for triggers, indexes and tables are; see [`stored_ast`]. The session's
//! [temporary](ferrolite_sql_runtime::context::temporary) objects hide permanent ones. The
//! [size of the expansion](ferrolite_sql_syntax::expansion) is checked before anything is expanded.
#![allow(
    missing_docs,
    rustdoc::private_intra_doc_links,
    reason = "only the crates in `sql/` use this interface"
)]

pub mod attached;
pub mod changed_objects;
pub mod connections;
pub mod ddl;
pub mod error_messages;
pub mod inspect;
mod nested_query;
pub mod pipeline;
pub mod pragma;
mod programs;
pub mod recompile;
pub mod replaced_functions;
mod replay;
mod reserved_rowids;
mod rewrites;
mod scoped;
mod stable_schema;
pub mod stages;
pub mod statement_info;
pub mod stored_ast;
mod temporary_reload;
pub mod temporary_schema;
mod temporary_triggers;
mod temporary_views;
mod trigger_bodies;
mod virtual_tables;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use ferrolite_sql_bytecode::programs::Handle;
use ferrolite_sql_bytecode::verifier::keys;
use ferrolite_sql_corrections::compat::upsert_subquery;
use ferrolite_sql_corrections::virtual_table_writes::flushing;
use ferrolite_sql_corrections::workarounds::canonical_names::{self, Respelled};
use ferrolite_sql_corrections::workarounds::triggers;
use ferrolite_sql_functions as functions;
use ferrolite_sql_optimizer::access_paths::statistics;
use ferrolite_sql_runtime::context;
use ferrolite_sql_schema::foreign_keys::self_referencing::Tree;
use ferrolite_sql_schema::foreign_keys::{refused_actions, replace_reinsert, returning};
use ferrolite_sql_schema::{autoincrement, composite_key, create_table_text, without_rowid};
use ferrolite_sql_syntax::parser::{definition, schema_text};
use ferrolite_sql_text::lexer::Scanner;
use limbo_core::schema::{BTreeTable, Schema};
use limbo_core::{Connection, Func, LimboError, QueryMode, SqliteDialect, Value};
use turso_parser::ast::{Cmd, CreateTableBody, QualifiedName, Stmt};

pub use attached::Usage;
pub(crate) use ferrolite_sql_corrections::compat::expand_views::remember as remember_views;
pub use ferrolite_sql_corrections::compat::instead_of_ddl::ViewTriggers;
pub use ferrolite_sql_functions::guard_functions;
pub use ferrolite_sql_runtime::context::SessionContext;
pub use ferrolite_sql_runtime::context::schema_cache::RewrittenSchemas;
pub(crate) use ferrolite_sql_schema::definitions::check_stored;
pub use ferrolite_sql_schema::foreign_keys::defer_pragma::has_children as has_deferred_children;
pub use ferrolite_sql_schema::foreign_keys::defer_pragma::is_passive as is_passive_key;
pub use ferrolite_sql_schema::foreign_keys::defer_pragma::put_back as put_back_foreign_keys;
pub use ferrolite_sql_schema::foreign_keys::defer_pragma::restore as restore_foreign_keys;
pub use ferrolite_sql_schema::foreign_keys::defer_pragma::take_counted as take_counted_foreign_keys;
pub use ferrolite_sql_schema::foreign_keys::mismatch::drop_own as drop_own_foreign_keys;
pub use ferrolite_sql_schema::foreign_keys::mismatch::has_mismatch;
pub use ferrolite_sql_schema::foreign_keys::mismatch::hide as hide_foreign_keys;
pub use ferrolite_sql_schema::foreign_keys::mismatch::show as show_foreign_keys;
pub use ferrolite_sql_schema::foreign_keys::parent_affinity::{is_internal, may_miss_children};
pub use ferrolite_sql_schema::foreign_keys::self_referencing::Orphans;
pub use ferrolite_sql_syntax::ast::description::Described;
pub use ferrolite_sql_syntax::ast::tables::{has_deferred_actions, has_rowid};
pub use ferrolite_sql_syntax::expansion::check_stored_views;
pub(crate) use nested_query::for_virtual_table as compile_nested;
pub use pipeline::rules;
pub use recompile::lacks_schema_of_snapshot;
pub use recompile::step as step_guarded;
pub(crate) use replay::replaying;
pub use stable_schema::with_stable_schema;
pub use stages::edit_input;
pub use statement_info::{StatementInfo, with_context};
pub use stored_ast::{
    after_change, correct_tables, on_open, rewritten_table, with_string_literals,
};
pub(crate) use temporary_reload::edited;
pub use temporary_schema::before_emptying as before_emptying_temporary;
pub use temporary_schema::private_schema;
pub use temporary_schema::without_keys as without_temporary_keys;
pub(crate) use temporary_schema::{before_dropping_column, reload as reload_temporary};

type Result<T> = std::result::Result<T, LimboError>;

/// Returns the text to store for a CREATE TABLE. WITHOUT ROWID and STORED are replaced by their emulations, and the
/// table's name by `name` if one is given. Everything else remains as written.
///
/// # Errors
/// Returns SQLite's error for an invalid table, and `Corrupt` if the text is not a CREATE TABLE.
pub fn kept_table(sql: &str, name: Option<&str>) -> Result<String> {
    let kept = create_table_text::kept_as(sql, name)?;
    kept.ok_or_else(|| LimboError::Corrupt(format!("not a CREATE TABLE statement: {sql}")))
}

/// The engine's hooks; see the [module documentation](self).
pub struct Dialect;

/// Whether a client's statement that writes to `tables`
/// [may violate a foreign key only temporarily](replace_reinsert::may_resolve_violation).
pub fn may_resolve_violation(client: &SessionContext, sql: &str, tables: &[String]) -> bool {
    definition(sql).is_some_and(|stmt| {
        let (schema, commits) = (
            client.schema_of_target(&stmt),
            client.connection.get_auto_commit(),
        );
        replace_reinsert::may_resolve_violation(&schema, &stmt, tables, commits)
    })
}

/// Runs `act` [without the foreign keys](Tree::without_keys) of a self-referencing table.
pub fn without_tree_keys<T>(
    client: &SessionContext,
    tree: &Tree,
    act: impl FnOnce() -> T,
) -> Result<T> {
    after_change(client)?;
    tree.without_keys(client, act)
}

/// Adjusts the program of a client's statement that has just been compiled.
pub fn finish<S: Handle>(
    client: &Arc<SessionContext>,
    statement: S,
    info: &StatementInfo,
) -> Result<S> {
    nested_query::check(client, statement.get().get_program().prepared(), info)?;
    // The edits must see the schema for which the program was compiled.
    let respelled = info.corrections.respells_schema;
    let _respelled = respelled.then(|| Respelled::new(&**client)).transpose()?;
    ferrolite_sql_corrections::workarounds::generated_columns::not_null::check_enforced(
        statement.get(),
    )?;
    let statement = crate::pragma::check_reports::edit(statement)?;
    let statement = adjust(client, statement, info)?;
    // Last of the edits that reach subprograms. It may compile further ones, which need the same edits.
    let further = |statement| adjust(client, statement, &StatementInfo::default());
    let statement = triggers::apply(client, statement, &info.corrections.edits, &further)?;
    let statement = match info.has_virtual_tables {
        true => flushing::add(statement)?,
        false => statement,
    };
    let statement = match client.attached.is_empty() {
        true => statement,
        false => attached::program::check(client, statement, info.attached)?,
    };
    let program = statement.get().get_program().prepared();
    if !program.readonly && statement.get().get_query_mode() == QueryMode::Normal {
        keys::verify(program)?;
        returning::verify(program)?;
    }
    let actions = client.settings().foreign_key_actions();
    temporary_reload::undoable(refused_actions::edit(statement, actions)?)
}

/// Prepares a write of the session itself. Its text bypasses the rules, but its program is edited like a client's.
pub fn prepare_own_write(client: &Arc<SessionContext>, sql: &str) -> Result<limbo_core::Statement> {
    let _respelled = Respelled::new(&**client)?;
    let mut info = StatementInfo {
        has_virtual_tables: true,
        ..StatementInfo::default()
    };
    info.corrections.edits.aborts_in_actions = true;
    finish(client, client.connection.prepare(sql)?, &info)
}

/// Runs the rules on programs, and adds the function guards and the choice of rowids.
fn adjust<S: Handle>(
    client: &Arc<SessionContext>,
    statement: S,
    info: &StatementInfo,
) -> Result<S> {
    // Some rules consult the session. No text that they compile is the client's.
    let statement = client.enter(0, || programs::adjust(statement, info, client.trace.get()))?;
    let statement = ferrolite_sql_functions::add_checks(statement)?;
    match client.reserves_rowids.load(Ordering::Relaxed) {
        true => reserved_rowids::add(statement),
        false => Ok(statement),
    }
}

impl limbo_core::Dialect for Dialect {
    fn name(&self) -> &'static str {
        // Files and the engine's registry identify databases of SQLite's dialect by this name.
        SqliteDialect.name()
    }

    fn parse(&self, sql: &str) -> Result<(Option<Cmd>, usize)> {
        ferrolite_sql_runtime::budget::note_compilation();
        if let Some(parameters) = recompile::parse(sql) {
            return parameters;
        }
        let Some(client) = context::client(sql) else {
            crate::ddl::statistics::check_not_skipped()?;
            let query = statistics::adjusted_query(sql);
            if let Some(query) = query.or_else(|| virtual_tables::schema_query(sql)) {
                return Ok((stages::parse(&query, None)?.0, sql.len()));
            }
            let mut parsed = stages::parse(sql, None)?;
            replay::rewrite(parsed.0.as_mut())?;
            if let (Some(Cmd::Stmt(stmt)), Some(session)) = (&mut parsed.0, context::current()) {
                canonical_names::rewrite_nested(&session, stmt)?;
            }
            return Ok(parsed);
        };
        // Other sessions may have changed the schema. The engine checks for that only after parsing.
        client.connection.maybe_update_schema();
        stages::for_session(&client, sql)
    }

    fn parse_table_sql(&self, sql: &str, root_page: i64) -> Result<BTreeTable> {
        if let Some(table) = temporary_reload::loaded_table(sql) {
            return Ok(table);
        }
        let mut table = stored_ast::table(sql, root_page)?;
        schema_text::keep_types(&mut table, sql);
        without_rowid::restore_type(&mut table);
        composite_key::unmark_columns(&mut table);
        Ok(table)
    }

    fn parse_table_sql_ast(&self, sql: &str) -> Result<Stmt> {
        SqliteDialect.parse_table_sql_ast(sql)
    }

    fn table_sql_for_replay(&self, sql: &str) -> Result<String> {
        SqliteDialect.table_sql_for_replay(sql)
    }

    fn format_table_sql(
        &self,
        input: &str,
        name: &QualifiedName,
        body: &CreateTableBody,
    ) -> Result<String> {
        // A real WITHOUT ROWID table, which only the engine's own statements create, remains one. If the engine could
        // not read the text back, the text is generated from the AST.
        let kept = schema_text::kept(input).filter(|_| !is_without_rowid(body));
        let kept = kept.and_then(|text| create_table_text::kept_as(&text, None).ok()?);
        if let Some(text) = kept.filter(|text| stored_ast::table(text, 1).is_ok()) {
            return Ok(text);
        }
        let mut body = body.clone();
        if Scanner::new(input).any(|word| word.is("autoincrement")) {
            autoincrement::put_back(&mut body);
        }
        SqliteDialect.format_table_sql(input, name, &body)
    }

    fn format_rewritten_table_sql(&self, stmt: &Stmt) -> Result<String> {
        SqliteDialect.format_rewritten_table_sql(stmt)
    }

    fn register_catalog(&self, schema: &mut Schema, custom_types: bool) -> Result<()> {
        if custom_types {
            SqliteDialect.register_catalog(schema, true)?;
        }
        pragma::built_in_tables::register(schema)
    }

    fn register_native_extensions(
        &self,
        options: limbo_core::OpenOptions,
    ) -> limbo_core::OpenOptions {
        let options = ferrolite_sql_runtime::virtual_tables::module::register(options);
        let options = functions::library::register(functions::percentile::register(options));
        functions::application::register(options)
    }

    fn resolve_function(&self, name: &str, arguments: usize) -> Result<Option<Func>> {
        if name == virtual_tables::CONNECT {
            return virtual_tables::connect_function().map(Some);
        }
        functions::application::session::refuse_stored_call(name)?;
        functions::resolve(name, arguments)
    }

    fn exec_scalar_function(
        &self,
        connection: &Connection,
        name: &str,
        arguments: &[Value],
    ) -> Result<Value> {
        match upsert_subquery::execute(connection, name, arguments, nested_query::prepare) {
            Some(value) => functions::checked(value?),
            None => functions::execute(connection, name, arguments),
        }
    }
}

fn is_without_rowid(body: &CreateTableBody) -> bool {
    matches!(body, CreateTableBody::ColumnsAndConstraints { options, .. } if options.contains_without_rowid())
}

#[cfg(test)]
pub(crate) mod tests;
