//! Stored ASTs: rewrites the ASTs that the engine keeps for tables, triggers and indexes.
//!
//! The engine loads the schema itself. It calls the dialect for a table, whose AST then passes through the pipeline. It
//! parses triggers and indexes without the dialect, so their ASTs are replaced in its in-memory schema:
//!
//! - when the database is opened, and
//! - after each schema change, before it commits.
//!
//! All sessions receive the committed schema, so they share one copy. A session that finds a schema which is not known
//! to be rewritten rewrites it before it writes.
//!
//! A session with a [`Trace`] rewrites the triggers for itself. The trace does not apply to tables and indexes, whose
//! expressions must agree with the stored rows and index entries.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use ferrolite_sql_corrections::compat::double_quoted_strings::DoubleQuotedStrings;
use ferrolite_sql_corrections::rules::table_stage;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::rule::Trace;
use ferrolite_sql_runtime::virtual_tables::{self, stand_in};
use ferrolite_sql_schema::foreign_keys::{defer_pragma, parent_affinity};
use ferrolite_sql_schema::{constant_defaults, table_syntax, without_rowid};
use ferrolite_sql_syntax::ast::scope::{EMPTY_SCHEMA, Scope};
use ferrolite_sql_syntax::ast::triggers;
use ferrolite_sql_syntax::ast::visit::{self, Result};
use ferrolite_sql_syntax::edits::build;
use limbo_core::schema::{BTreeTable, Index, Schema, Trigger};
use limbo_core::{Connection, Dialect, SqliteDialect};
use turso_parser::ast::{
    ColumnConstraint, CreateTableBody, Expr, Name, QualifiedName, ResolveType, Stmt,
    TableConstraint,
};

use super::changed_objects::Affected;
use super::{stages, trigger_bodies};

/// Parses the text of a table. Its expressions can refer only to the table itself.
pub(crate) fn table(sql: &str, root_page: i64) -> Result<BTreeTable> {
    match SqliteDialect.parse_table_sql_ast(&constant_defaults::with_quoted_words(sql)) {
        Ok(stmt) => rewritten_table(stmt, root_page),
        Err(_) => SqliteDialect.parse_table_sql(sql, root_page),
    }
}

/// Builds the table that a CREATE TABLE defines, with rewritten expressions.
pub fn rewritten_table(mut stmt: Stmt, root_page: i64) -> Result<BTreeTable> {
    constant_defaults::fold(&mut stmt);
    prefer_last_actions(&mut stmt);
    stages::for_schema(&mut stmt, &Scope::of(&EMPTY_SCHEMA), None)?;
    match &stmt {
        Stmt::CreateTable { tbl_name, body, .. } => {
            let mut table = BTreeTable::from_create_table_ast(tbl_name, body, root_page, false)?;
            ferrolite_sql_schema::duplicate_keys::merge_clauses(&mut table, body);
            match table.get_rowid_alias_column() {
                // The engine would apply the clause of any primary key to the rowid too.
                None => table.rowid_alias_conflict_clause = None,
                // Integers need no collation, and with one the engine finds no index for a parent key that includes them.
                Some((position, rowid)) if rowid.has_explicit_collation() => {
                    if let Some(rowid) = table.columns_mut().get_mut(position) {
                        rowid.set_collation(None);
                    }
                }
                Some(_) => {}
            }
            Ok(table)
        }
        _ => SqliteDialect.parse_table_sql(&stmt.to_string(), root_page),
    }
}

/// Reverses the clauses of each foreign key. Of two ON DELETE or ON UPDATE, SQLite uses the last and the engine the first.
fn prefer_last_actions(stmt: &mut Stmt) {
    let Stmt::CreateTable {
        body:
            CreateTableBody::ColumnsAndConstraints {
                columns,
                constraints,
                ..
            },
        ..
    } = stmt
    else {
        return;
    };
    for own in columns.iter_mut().flat_map(|it| &mut it.constraints) {
        if let ColumnConstraint::ForeignKey { clause, .. } = &mut own.constraint {
            clause.args.reverse();
        }
    }
    for own in constraints {
        if let TableConstraint::ForeignKey { clause, .. } = &mut own.constraint {
            clause.args.reverse();
        }
    }
}

/// Makes a definition unambiguous: words in double quotes that name nothing become string literals.
pub fn with_string_literals(stmt: &mut Stmt, schema: &Schema) -> Result {
    let scope = Scope::of(schema);
    ferrolite_sql_corrections::compat::constant_index_keys::rewrite(stmt, &scope);
    match stmt {
        Stmt::CreateView { select, .. } => visit::select(select, &scope, &mut DoubleQuotedStrings),
        Stmt::CreateTrigger {
            tbl_name,
            event,
            when_clause,
            commands,
            ..
        } => {
            let scope = triggers::scope(schema, tbl_name.name.as_str(), event);
            if let Some(when) = when_clause {
                visit::expr(when, &scope, &mut DoubleQuotedStrings)?;
            }
            for command in commands {
                let rewrite =
                    |stmt: &mut Stmt| visit::statement(stmt, &scope, &mut DoubleQuotedStrings);
                if let Some(other) = triggers::as_statement(command.clone(), rewrite) {
                    *command = other;
                }
            }
            Ok(())
        }
        _ => {
            // A default value cannot name a column, so SQLite leaves it as written.
            let written: Vec<Expr> = defaults(stmt).map(|value| value.clone()).collect();
            visit::statement(stmt, &scope, &mut DoubleQuotedStrings)?;
            for (value, written) in defaults(stmt).zip(written) {
                *value = written;
            }
            Ok(())
        }
    }
}

/// Returns the default values of a CREATE TABLE.
fn defaults(stmt: &mut Stmt) -> impl Iterator<Item = &mut Expr> {
    let columns = match stmt {
        Stmt::CreateTable { body, .. } => table_syntax::parts_mut(body).0,
        _ => &mut [],
    };
    let constraints = columns.iter_mut().flat_map(|it| &mut it.constraints);
    constraints.filter_map(|it| match &mut it.constraint {
        ColumnConstraint::Default(value) => Some(&mut **value),
        _ => None,
    })
}

/// Rewrites the schema through the first connection of a database. Returns whether later connections get a changed
/// schema.
pub fn on_open(connection: &Arc<Connection>) -> Result<bool> {
    let is_reloaded = super::virtual_tables::replace_placeholders(connection)?;
    stand_in::install(connection)?;
    let is_exchanged = exchange(connection, &Affected::ALL, None)? || is_reloaded;
    let tables = table_stage::corrected(&connection.current_schema(), None)?;
    let is_corrected = !tables.is_empty();
    defer_pragma::put_back(connection, tables)?;
    let is_changed = parent_affinity::install(connection)? || is_exchanged || is_corrected;
    if is_changed {
        connection.publish_schema_after_external_restore()?;
    }
    Ok(is_changed)
}

/// Rewrites the schema after a change, before it commits.
pub fn after_change(client: &SessionContext) -> Result {
    let schema = client.connection.current_schema();
    if client.is_rewritten(&schema) {
        return Ok(());
    }
    drop(schema);
    let _functions = client.functions.enter();
    let affected = Affected::take(client);
    client.clear_schema_caches();
    correct_tables(client)?;
    stand_in::install(&client.connection)?;
    exchange(&client.connection, &affected, client.trace.get())?;
    parent_affinity::install(&client.connection)?;
    client.mark_rewritten(&client.connection.current_schema());
    Ok(())
}

/// Applies the [corrections](table_stage) that the tables of the session's schema lack.
pub fn correct_tables(client: &SessionContext) -> Result {
    let tables = table_stage::corrected(&client.connection.current_schema(), client.trace.get())?;
    defer_pragma::put_back(&client.connection, tables)
}

/// Brings the stored ASTs into the form that a statement needs, before it is compiled.
pub(crate) fn before(client: &SessionContext, stmt: &Stmt) -> Result {
    match stmt {
        Stmt::Insert { .. } | Stmt::Update(_) | Stmt::Delete { .. } => after_change(client),
        // It runs the actions of foreign keys.
        Stmt::DropTable { .. } if virtual_tables::exist(&client.connection) => after_change(client),
        Stmt::DropTable { .. } => correct_tables(client),
        Stmt::CreateTrigger { .. } | Stmt::DropTrigger { .. } | Stmt::DropView { .. }
            if has_uppercase_trigger(client) =>
        {
            after_change(client)
        }
        _ => Ok(()),
    }
}

/// Whether a reload of the schema has left a trigger that the engine cannot find by its name.
fn has_uppercase_trigger(client: &SessionContext) -> bool {
    let schema = client.connection.current_schema();
    let mut triggers = schema.triggers(MAIN);
    triggers.any(|it| {
        it.name.bytes().any(|byte| byte.is_ascii_uppercase()) && !parent_affinity::is_internal(it)
    })
}

/// Rewrites the triggers and indexes of the affected tables in a connection's schema. Returns whether any has changed.
fn exchange(
    connection: &Arc<Connection>,
    affected: &Affected,
    trace: Option<&Trace>,
) -> Result<bool> {
    let schema = connection.current_schema();
    let mut triggers = rewritten_triggers(&schema, affected, trace);
    let indexes = rewritten_indexes(&schema, affected);
    let misordered = misordered_tables(&schema, affected);
    // With a second reference, the change would copy the schema.
    drop(schema);
    if triggers.is_empty() && indexes.is_empty() && misordered.is_empty() {
        return Ok(false);
    }
    connection.with_schema_mut(|schema| {
        for kept in schema.triggers_mut(MAIN) {
            if let Some(trigger) = triggers.remove(&kept.name) {
                *kept = Arc::new(trigger);
            }
        }
        for index in indexes {
            let mut kept = schema.indices_of_table_mut(MAIN, &index.table_name);
            if let Some(kept) = kept.find(|kept| kept.name == index.name) {
                *kept = Arc::new(index);
            }
        }
        for table in misordered {
            let mut sorted: Vec<_> = schema.get_indices(MAIN, &table).cloned().collect();
            sorted.sort_by_key(|index| rank(schema, index));
            for (kept, index) in schema.indices_of_table_mut(MAIN, &table).zip(sorted) {
                *kept = index;
            }
        }
    })?;
    Ok(true)
}

/// Returns the tables whose keys would be checked in another order than in SQLite. The order decides which conflict a
/// statement meets.
fn misordered_tables(schema: &Schema, affected: &Affected) -> BTreeSet<String> {
    let is_late = |index: &&Arc<Index>| {
        let own = rank(schema, index);
        let indexes = schema.get_indices(MAIN, &index.table_name);
        let mut earlier = indexes.take_while(|it| it.name != index.name);
        own.1 < Rank::Constraint && earlier.any(|it| rank(schema, it) > own)
    };
    let keys = affected.indexes(schema).into_iter().filter(|it| it.unique);
    keys.filter(is_late)
        .map(|it| it.table_name.clone())
        .collect()
}

/// SQLite checks the newest key first. So does the engine, until it loads the schema again.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Created,
    /// SQLite adds the index for the INTEGER key of a WITHOUT ROWID table after those of the other constraints.
    IntegerKey,
    Constraint,
}

/// The keys with REPLACE follow all others.
fn rank(schema: &Schema, index: &Index) -> (bool, Rank) {
    let table = || schema.get_btree_table(MAIN, &index.table_name);
    let rank = if !without_rowid::is_automatic(index) {
        Rank::Created
    } else if table().is_some_and(|it| without_rowid::is_integer_key(&it, index)) {
        Rank::IntegerKey
    } else {
        Rank::Constraint
    };
    (index.on_conflict == Some(ResolveType::Replace), rank)
}

/// Returns the indexes of INTEGER keys that SQLite checks before another constraint of their table.
pub(crate) fn early_keys(schema: &Schema) -> impl Iterator<Item = &Arc<Index>> {
    schema.indexes(MAIN).filter(|index| {
        let table = || schema.get_btree_table(MAIN, &index.table_name);
        rank(schema, index).1 == Rank::IntegerKey
            && table().is_some_and(|it| it.unique_sets.len() > 1)
    })
}

/// Returns the triggers that need rewriting, with the names under which the engine keeps them.
fn rewritten_triggers(
    schema: &Schema,
    affected: &Affected,
    trace: Option<&Trace>,
) -> HashMap<String, Trigger> {
    // Internal triggers are written for the engine as it is.
    let declared = schema
        .triggers(MAIN)
        .filter(|it| !parent_affinity::is_internal(it) && affected.contains(&it.table_name));
    let triggers = declared.filter_map(|kept| {
        let wanted = trigger_bodies::rewritten(kept, schema, trace)?;
        (!trigger_bodies::is_same(kept, &wanted)).then(|| (kept.name.clone(), wanted))
    });
    triggers.collect()
}

fn rewritten_indexes(schema: &Schema, affected: &Affected) -> Vec<Index> {
    let indexes = affected.indexes(schema).into_iter().filter(|index| {
        index.where_clause.is_some() || index.columns.iter().any(|column| column.expr.is_some())
    });
    indexes
        .filter_map(|kept| rewritten_index(kept, schema))
        .collect()
}

/// Returns the index with rewritten expressions, or `None` if they are unchanged or invalid.
fn rewritten_index(kept: &Index, schema: &Schema) -> Option<Index> {
    let exprs = kept
        .columns
        .iter()
        .filter_map(|column| column.expr.as_ref());
    let sorted = exprs.map(|expr| build::sorted(expr.clone(), None));
    let written = Stmt::CreateIndex {
        unique: false,
        if_not_exists: false,
        idx_name: QualifiedName::single(Name::exact(kept.name.clone())),
        tbl_name: Name::exact(kept.table_name.clone()),
        using: None,
        columns: sorted.collect(),
        with_clause: Vec::new(),
        where_clause: kept.where_clause.clone(),
    };
    let mut stmt = written.clone();
    stages::for_schema(&mut stmt, &Scope::of(schema), None).ok()?;
    if stmt == written {
        return None;
    }
    let Stmt::CreateIndex {
        columns,
        where_clause,
        ..
    } = stmt
    else {
        return None;
    };
    let mut index = kept.clone();
    index.where_clause = where_clause;
    let exprs = index.columns.iter_mut().filter(|it| it.expr.is_some());
    for (column, sorted) in exprs.zip(columns) {
        column.expr = Some(sorted.expr);
    }
    Some(index)
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;
    use crate::connections::{connect, open_engine};
    use ferrolite_sql_runtime::context::schema_cache::RewrittenSchemas;
    use limbo_core::MemoryIO;

    /// Bounds the memory of a node with a thousand sessions and a schema of several hundred triggers.
    #[test]
    fn sessions_share_the_schema() {
        let engine = open_engine(Arc::new(MemoryIO::new()), ":memory:").unwrap();
        let first = connect(&engine).unwrap();
        for sql in [
            "CREATE TABLE t(a)",
            "CREATE TRIGGER G AFTER INSERT ON t WHEN NEW.a = \"x\" BEGIN DELETE FROM t WHERE a = \"x\"; END",
            "CREATE INDEX i ON t(a) WHERE a > 'x'",
        ] {
            first.execute(sql).unwrap();
        }
        assert!(on_open(&first).unwrap());
        let known = Arc::<RewrittenSchemas>::default();
        let sessions: Vec<_> = (0..3)
            .map(|_| SessionContext::new(connect(&engine).unwrap(), Arc::clone(&known)))
            .collect();
        known.add(&sessions.first().unwrap().connection.current_schema());
        for session in &sessions {
            let insert = "INSERT INTO t VALUES ('x'), (1)";
            let run = || session.connection.execute(insert);
            crate::with_context(session, insert.as_ptr().addr(), run)
                .0
                .unwrap();
        }
        let mut schemas = sessions.iter().map(|it| it.connection.current_schema());
        let shared = schemas.next().unwrap();
        assert!(schemas.all(|schema| Arc::ptr_eq(&schema, &shared)));
        let trigger = shared.get_trigger(MAIN, "g").unwrap();
        assert_eq!(
            trigger.when_clause.as_ref().unwrap().to_string(),
            "NEW.a = 'x'"
        );
        assert!(!on_open(&first).unwrap(), "there is nothing left to do");
    }
}
