//! SQL as SQLite has it.
//!
//! The engine asks a [dialect](limbo_core::Dialect) for the tree of each statement before it compiles it. Where it understands a
//! statement otherwise than SQLite does, or not at all, ours gives it another tree that means to the engine what the statement
//! means to SQLite. Nothing else in the engine has to change, and what is stored stays readable for stock `sqlite3`.
//!
//! Each rewrite is a file of its own. It begins with the rule of SQLite that it keeps, the smallest statement before and after, and
//! what it must leave alone. Rewrites find their way with [`walk`], learn from [`names`] what a name means, and are spared what
//! they do not concern by the [`survey`]. They run in the order of the [`pipeline`]; each takes what the ones before it leave.
//!
//! Whose session a statement belongs to is known from [`asked`]. What the engine parses for itself is left as it is. Of triggers,
//! indexes and tables it keeps trees, which go the same way: see [`kept`]. The session's
//! [`temporary`] objects hide permanent ones. Before anything is expanded, [`unfolding`] checks the size of the result.

mod aliased;
mod asked;
mod autoincrement;
mod brackets;
mod called;
mod carried;
mod cases;
mod chains;
mod changed_view;
mod children;
mod declared;
mod deep;
mod deferred;
mod dropped_column;
mod effort;
mod extremes;
mod first_rows;
mod flatten;
mod functions;
mod grouped;
mod guarded;
mod having;
mod in_order;
mod in_query;
mod in_table;
mod in_the_way;
mod in_time;
mod instead_of;
mod join_order;
mod joined_blobs;
mod kept;
mod kinds;
mod last_rowid;
mod later_table;
mod lateral;
mod left;
mod like;
mod looked_up;
mod mismatch;
mod names;
mod once;
mod owed;
mod pipeline;
mod plain;
mod printf;
mod prohibited;
mod push_down;
mod quoted_text;
mod ranges;
mod references;
mod refused;
mod replacing_key;
mod replacing_target;
mod rewriter;
mod rowid_alias;
mod shape;
mod sorted_by;
mod sought;
mod spread;
mod stored_columns;
mod survey;
mod temporary;
pub(crate) mod text;
mod together;
mod total_changes;
mod trees;
mod triggers;
mod unfolding;
mod unnamed;
mod unused_join;
mod upserts;
mod view_trigger;
mod views;
mod walk;
mod without_rowid;
mod written_table;

use std::sync::Arc;

use limbo_core::schema::{BTreeTable, Schema};
use limbo_core::{Connection, Func, LimboError, NamespaceId, SqliteDialect, Statement, Value};
use turso_parser::ast::{Cmd, CreateTableBody, QualifiedName, Stmt};

pub(crate) use asked::{Client, Findings, running};
pub(crate) use brackets::with_quotes;
pub(crate) use children::{is_ours, may_miss_children};
pub(crate) use declared::Shown;
pub(crate) use deferred::{
    has_children as has_deferred_children, is_passive as is_passive_key,
    put_back as put_back_foreign_keys, restore as restore_foreign_keys,
    take_counted as take_counted_foreign_keys, without as without_deferred_keys,
};
pub(crate) use functions::{function_exists, guard_functions, step_guarded};
pub(crate) use kept::{
    RenamedColumn, Understood, after_change, before_change, on_opening, rename_table,
    understood_table, with_texts,
};
pub(crate) use mismatch::{
    drop_own as drop_own_foreign_keys, has_mismatch, hide as hide_foreign_keys, is_one_row,
    leads_to_key, show as show_foreign_keys,
};
pub(crate) use owed::has_deferred_actions;
pub(crate) use prohibited::check_stored;
pub use rewriter::Rewriter;
pub(crate) use temporary::corrections::{
    before_emptying as before_emptying_temporary, reload as reload_temporary,
    without_keys as without_temporary_keys,
};
pub(crate) use temporary::database_of;
pub(crate) use trees::Orphans;
pub(crate) use unfolding::check_stored_views;
pub(crate) use view_trigger::ViewTriggers;
pub(crate) use views::{
    check_size as check_view_size, columns as columns_of_view, remember as remember_views,
};
pub(crate) use without_rowid::has_rowid;

use crate::definition::Definition;
use crate::pragma::{known, tables};
use crate::replacement;
use pipeline::rewrite;

type Result<T> = std::result::Result<T, LimboError>;

/// The text that is kept of a table, from the CREATE TABLE that asks for it: SQLite's own way of writing WITHOUT ROWID and STORED is
/// exchanged for what the engine does in their place. So is the name, if there is to be another. All else stays as it is written.
///
/// # Errors
/// What SQLite says of a table that cannot be, and when the text is not that of a table.
pub(crate) fn kept_table(sql: &str, name: Option<&str>) -> Result<String> {
    let kept = written_table::kept_as(sql, name)?;
    kept.ok_or_else(|| LimboError::Corrupt(format!("this makes no table: {sql}")))
}

/// SQLite's own dialect for the engine. It stands between the two; see the [module](self).
pub(crate) struct Dialect;

/// The tables to which a client's statement may write, if by its foreign keys it [may have failed too early](replacement::may_mend).
pub(crate) fn may_mend(client: &Client, sql: &str) -> Option<Vec<String>> {
    match chains::parse(sql).ok()?.0? {
        Cmd::Stmt(stmt) => replacement::may_mend(&client.schema_of_target(&stmt), &stmt),
        _ => None,
    }
}

/// The tables to which a client's statement may write, if it [may hurt](replacement::may_hurt) foreign keys there.
pub(crate) fn may_hurt(client: &Client, sql: &str) -> Option<Vec<String>> {
    match chains::parse(sql).ok()?.0? {
        Cmd::Stmt(stmt) => replacement::may_hurt(&client.schema_of_target(&stmt), &stmt),
        _ => None,
    }
}

/// The tree of a definition that the schema keeps.
pub(crate) fn definition(sql: &str) -> Option<Stmt> {
    match chains::parse(sql).ok()?.0? {
        Cmd::Stmt(stmt) => Some(stmt),
        _ => None,
    }
}

/// The table whose rows a client's statement deletes, if it does nothing else by itself, and whether that table is temporary.
pub(crate) fn deleted_from(client: &Client, sql: &str) -> Option<(Arc<BTreeTable>, bool)> {
    let stmt = definition(sql)?;
    let Stmt::Delete { tbl_name, .. } = &stmt else {
        return None;
    };
    let schema = client.schema_of_target(&stmt);
    let table = schema.get_btree_table(NamespaceId::ROOT, tbl_name.name.as_str())?;
    Some((table, client.temporary.is_target(&stmt)))
}

/// Adjusts the program of a client's statement that has just been compiled.
pub(crate) fn finish(statement: Statement) -> Result<Statement> {
    temporary::engine::undoable(guard_functions(statement)?)
}

impl Dialect {
    fn in_engines_words(
        &self,
        input: &str,
        name: &QualifiedName,
        body: &CreateTableBody,
    ) -> Result<String> {
        let mut body = body.clone();
        if text::tokens(input).any(|word| word.is("autoincrement")) {
            autoincrement::put_back(&mut body);
        }
        limbo_core::Dialect::format_table_sql(&SqliteDialect, input, name, &body)
    }
}

impl limbo_core::Dialect for Dialect {
    fn name(&self) -> &'static str {
        // Files and the engine's registry know databases of SQLite's dialect by this name.
        SqliteDialect.name()
    }

    fn parse(&self, sql: &str) -> Result<(Option<Cmd>, usize)> {
        crate::budget::note_compilation();
        if let Some(parameters) = functions::parse_outdated(sql) {
            return parameters;
        }
        let client = asked::client(sql);
        if let Some(client) = &client {
            // Others may have changed the schema. The engine looks for that only when it has the tree.
            client.connection.maybe_update_schema();
        }
        let kept = match client {
            Some(_) => written_table::kept(sql)?,
            None => None,
        };
        let altered = client.as_ref().and_then(|_| references::in_alter(sql));
        let (mut cmd, end, written) = match (&kept, &altered) {
            (Some(kept), _) => (chains::parse(&kept.text)?.0, kept.next, &*kept.text),
            (None, Some(altered)) => {
                let (cmd, end) = chains::parse(&altered.text)?;
                (cmd, altered.origin(end), &altered.text[..end])
            }
            (None, None) => {
                let (cmd, end) = chains::parse(sql)?;
                (cmd, end, &sql[..end])
            }
        };
        let is_run = matches!(cmd, Some(Cmd::Stmt(_)));
        if let Some(Cmd::Stmt(stmt) | Cmd::Explain(stmt) | Cmd::ExplainQueryPlan { stmt, .. }) =
            &mut cmd
            && let Some(client) = client
        {
            temporary::check_schema_table(stmt)?;
            client.temporary.refresh(&client.connection, stmt)?;
            let on_temporary = client.temporary.is_target(stmt);
            dropped_column::check(stmt, &client)?;
            kept::before(&client, stmt)?;
            instead_of::prepare(&client, stmt)?;
            refused::table(stmt, &client.connection)?;
            refused::added_reference(stmt, &client.connection)?;
            if !on_temporary {
                children::before_replace(&client, stmt)?;
            }
            deferred::see_to(&client)?;
            mismatch::check(&client, stmt)?;
            let schemas = client.temporary.over(client.connection.current_schema())?;
            let schema = schemas.of_target(stmt);
            replacement::check(schema, stmt)?;
            if client.is_on(known::RECURSIVE_TRIGGERS) {
                replacement::check_recursion(schema, stmt)?;
            }
            temporary::corrections::prepare(&client, stmt, &schemas)?;
            let acts = replacement::acts_on_deferred(schema, stmt);
            let tree = trees::of(stmt, schema).filter(|_| !on_temporary);
            let triggers = view_trigger::take(stmt, &sql[..end], schema, on_temporary)?;
            prohibited::check(stmt, &sql[..end])?;
            let definition = Definition::of(stmt, written, &client, schema).filter(|_| is_run);
            if definition.as_ref().is_some_and(Definition::is_in_steps) {
                *stmt = view_trigger::nothing();
            }
            autoincrement::take(stmt)?;
            if temporary::creates_trigger(stmt, on_temporary) {
                pipeline::temporary_trigger(stmt, &schemas)?;
            }
            let findings = effort::interruptible(|| pipeline::for_client(stmt, &client, &schemas))?;
            asked::tell(Findings {
                triggers,
                definition: definition.map(Arc::new),
                acts,
                tree,
                ..findings
            });
        }
        Ok((cmd, end))
    }

    fn parse_table_sql(&self, sql: &str, root_page: i64) -> Result<BTreeTable> {
        if let Some(table) = temporary::engine::loaded_table(sql) {
            return Ok(table);
        }
        let mut table = kept::table(sql, root_page)?;
        text::keep_types(&mut table, sql);
        without_rowid::restore_type(&mut table);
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
        // What the engine makes without rowid, because no client asks for it, stays that. What it would not read again stays in its own
        // words.
        let kept = text::kept(input).filter(|_| !is_without_rowid(body));
        let kept = kept.and_then(|text| written_table::kept_as(&text, None).ok()?);
        let kept = kept.filter(|text| kept::fits(text, name, body));
        kept.map_or_else(|| self.in_engines_words(input, name, body), Ok)
    }

    fn format_rewritten_table_sql(&self, stmt: &Stmt) -> Result<String> {
        SqliteDialect.format_rewritten_table_sql(stmt)
    }

    fn register_catalog(&self, schema: &mut Schema, custom_types: bool) -> Result<()> {
        SqliteDialect.register_catalog(schema, custom_types)?;
        tables::register(schema)
    }

    fn register_native_extensions(
        &self,
        options: limbo_core::OpenOptions,
    ) -> limbo_core::OpenOptions {
        functions::percentile::register(options)
    }

    fn resolve_function(&self, name: &str, arguments: usize) -> Result<Option<Func>> {
        functions::resolve(name, arguments)
    }

    fn exec_scalar_function(
        &self,
        connection: &Connection,
        name: &str,
        arguments: &[Value],
    ) -> Result<Value> {
        functions::execute(connection, name, arguments)
    }
}

fn is_without_rowid(body: &CreateTableBody) -> bool {
    matches!(body, CreateTableBody::ColumnsAndConstraints { options, .. } if options.contains_without_rowid())
}

#[cfg(test)]
mod tests;
