//! Children go with their parent, however their keys are written.
//!
//! ```sql
//! CREATE TABLE parent(id INTEGER PRIMARY KEY);
//! CREATE TABLE child(parent TEXT REFERENCES parent(id) ON DELETE CASCADE);
//! ```
//!
//! To SQLite a child belongs to the parent whose key is equal by the type of the parent's column: one with `'01'` belongs to the
//! parent 1, and so does one with the text `'1'` in a column without a type. The engine knows that when a child is written. But when
//! a parent goes, or gets another key, it compares by the type of the child's column, and leaves such children behind.
//!
//! So a trigger of ours, of which only the engine's tree of the schema knows, writes their keys as the parent has its own, just
//! before. What is then done to them, or because of them, is the engine's part. There is no trigger where the types are such that
//! both compare alike. Rows that REPLACE deletes set off no triggers, so for them the trigger is one of the row that comes, and is
//! there for such statements alone. A generated key cannot be written, so a child that the engine would miss fails the statement.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrolite_sql_text::literal;
use limbo_core::schema::{Column, ForeignKey, ResolvedFkRef, Schema, Trigger};
use limbo_core::{Connection, Dialect as _, LimboError, NamespaceId, SqliteDialect};
use turso_parser::ast::{Cmd, RefAct, Stmt};

use super::conflicting_rows::{self, Unique};
use super::replace_reinsert::{self, Replacing};
use super::{deferred_violations, replace_orphans};
use crate::ast::visit::Result;
use crate::context::SessionContext;
use crate::functions::foreign_keys::ENFORCED;

const MAIN: NamespaceId = NamespaceId::ROOT;

/// The engine's letters for the types of columns, from those that take anything to those of numbers.
const NONE: char = '@';
const BLOB: char = 'A';
const TEXT: char = 'B';
const NUMERIC: char = 'C';
const INTEGER: char = 'D';
const REAL: char = 'E';

/// What the names of these triggers begin with.
pub(crate) const PREFIX: &str = "ferrolite_children_";

/// Whether a trigger is one of these.
pub(crate) fn is_internal(trigger: &Trigger) -> bool {
    trigger.name.starts_with(PREFIX)
}

/// Whether the engine's DROP TABLE may leave children behind: it does not see them, or gives them a default key whose parent is
/// dropped as well.
pub(crate) fn may_miss_children(schema: &Schema, parent: &str) -> bool {
    let referring = schema.resolved_fks_referencing(MAIN, parent);
    let mut referring = referring.iter().flatten();
    referring.any(|key| key.fk.on_delete == RefAct::SetDefault) || differ_in_type(schema, parent)
}

/// Whether rows may refer to those of a table in a way that the engine does not see.
pub(crate) fn differ_in_type(schema: &Schema, parent: &str) -> bool {
    keys(schema, Some(parent)).next().is_some()
}

/// A foreign key by which the engine may miss children. Names are as SQL has them.
struct Key {
    name: String,
    child: String,
    parent: String,
    pairs: Vec<Pair>,
    /// A column of the child key is generated, so it cannot be written.
    is_generated: bool,
}

/// A column of the child, and the one that it refers to.
struct Pair {
    child: String,
    parent: String,
    compared: Comparison,
}

/// How SQLite compares the two.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Comparison {
    /// As the engine does.
    Same,
    /// As numbers, though the child may have a text.
    AsNumbers {
        /// The child's column has no type, so that its texts stand behind all numbers.
        untyped: bool,
    },
    /// As texts, though the child may have a number.
    AsTexts,
}

/// Has the engine know the triggers that its schema needs. Answers whether it did not.
pub(crate) fn install(connection: &Arc<Connection>) -> Result<bool> {
    let wanted = triggers(&connection.current_schema())?;
    exchange(connection, wanted)
}

/// Takes them out, before the engine looks into all triggers for what is to be altered.
pub(crate) fn take_out(connection: &Arc<Connection>) -> Result {
    exchange(connection, Vec::new()).map(drop)
}

/// Adds those that a statement needs because it may delete rows to make room for others. The session keeps them as long as its
/// schema.
pub(crate) fn before_replace(client: &SessionContext, stmt: &Stmt) -> Result {
    let schema = client.connection.current_schema();
    let mut wanted = for_replace(stmt, &schema)?;
    if !wanted.is_empty() {
        wanted.extend(triggers(&schema)?);
        drop(schema);
        exchange(&client.connection, wanted)?;
    }
    Ok(())
}

/// Has the engine know these triggers of ours, and no others. Answers whether it did not.
fn exchange(connection: &Arc<Connection>, wanted: Vec<Trigger>) -> Result<bool> {
    let schema = connection.current_schema();
    let there = || schema.triggers(MAIN).filter(|trigger| is_internal(trigger));
    let is_there = |wanted: &Trigger| there().any(|trigger| trigger.sql == wanted.sql);
    if there().count() == wanted.len() && wanted.iter().all(is_there) {
        return Ok(false);
    }
    let outdated: Vec<String> = there().map(|trigger| trigger.name.clone()).collect();
    drop(schema);
    connection.with_schema_mut(|schema| {
        for name in outdated {
            schema.remove_trigger(MAIN, &name)?;
        }
        for trigger in wanted {
            let table = trigger.table_name.clone();
            schema.add_trigger(MAIN, trigger, &table)?;
        }
        Ok(true)
    })?
}

/// The triggers that the schema needs.
pub(crate) fn triggers(schema: &Schema) -> Result<Vec<Trigger>> {
    let mut triggers = deferred_violations::triggers(schema)?;
    for key in keys(schema, None) {
        let columns = key.pairs.iter().map(|pair| pair.parent.as_str());
        let changed: Vec<String> = columns
            .clone()
            .map(|column| format!("OLD.{column} IS NOT NEW.{column}"))
            .collect();
        // The engine and SQLite take the rowid for another column than the one that is it.
        let columns: Vec<&str> = columns.chain(["rowid"]).collect();
        let update = format!("UPDATE OF {}", columns.join(", "));
        let old = |column: &str| format!("OLD.{column}");
        triggers.push(key.trigger("deleted", "DELETE", "TRUE", old)?);
        triggers.push(key.trigger("updated", &update, &changed.join(" OR "), old)?);
    }
    Ok(triggers)
}

/// The triggers that a statement needs because it may delete rows to make room for others.
pub(crate) fn for_replace(stmt: &Stmt, schema: &Schema) -> Result<Vec<Trigger>> {
    let mut triggers = Vec::new();
    for replacing in replace_reinsert::replacing(schema, stmt) {
        let Replacing { table, inserts, .. } = &replacing;
        let names_rowid = conflicting_rows::names_rowid(stmt, schema, table);
        let unique = conflicting_rows::unique_keys(schema, table, names_rowid)?;
        let event = if *inserts { "INSERT" } else { "UPDATE" };
        if *inserts {
            triggers.extend(replace_orphans::triggers(schema, &replacing, &unique)?);
        }
        triggers.extend(deferred_violations::triggers_of_replaced(
            schema, table, event, &unique,
        )?);
        for key in keys(schema, Some(table)) {
            for (nth, Unique { lookup, .. }) in unique.iter().enumerate() {
                triggers.push(key.trigger(
                    &format!("replaced_{event}_{nth}"),
                    event,
                    &format!("EXISTS (SELECT 1 {lookup})"),
                    |column| format!("ifnull((SELECT {column} {lookup}), NULL)"),
                )?);
            }
        }
    }
    let mut names = BTreeSet::new();
    triggers.retain(|trigger| names.insert(trigger.name.clone()));
    Ok(triggers)
}

/// The keys of a schema by which the engine may miss children, or those that lead to one parent.
fn keys<'a>(schema: &'a Schema, parent: Option<&'a str>) -> impl Iterator<Item = Key> + 'a {
    let is_asked = move |key: &ForeignKey| {
        parent.is_none_or(|parent| key.parent_table.eq_ignore_ascii_case(parent))
    };
    let tables = schema.tables(MAIN).filter_map(|table| table.btree());
    let children = tables.filter(move |table| table.foreign_keys.iter().any(|key| is_asked(key)));
    children.flat_map(move |child| {
        // One that leads nowhere is for the engine to refuse.
        let found = schema.resolved_fks_for_child(MAIN, &child.name, None);
        let found = found.iter().flatten().filter(|key| is_asked(&key.fk));
        let keys: Vec<Key> = found.filter_map(|key| Key::of(key, schema)).collect();
        keys
    })
}

impl Key {
    /// The key, if the engine may miss children by it.
    fn of(key: &ResolvedFkRef, schema: &Schema) -> Option<Self> {
        let parent = schema.get_btree_table(key.fk.parent_namespace, &key.fk.parent_table)?;
        let pairs = key.fk.child_columns.iter().zip(key.parent_cols.iter());
        let pairs = pairs.map(|(child, column)| {
            let own = key.child_table.get_column(child);
            let own = own.map_or(NONE, |(_, own)| own.affinity().aff_mask());
            // A name that no column has is that of the rowid.
            let parents = parent.get_column(column);
            let parents = parents.map_or(INTEGER, |(_, column)| column.affinity().aff_mask());
            Pair {
                child: literal::identifier(child),
                parent: literal::identifier(column),
                compared: Comparison::of(own, parents),
            }
        });
        let pairs: Vec<Pair> = pairs.collect();
        let is_alike = pairs.iter().all(|pair| pair.compared == Comparison::Same);
        let mut columns = key
            .child_pos
            .iter()
            .map(|nth| key.child_table.columns().get(*nth));
        (!is_alike).then(|| Self {
            is_generated: columns.any(|column| column.is_some_and(Column::is_generated)),
            name: format!("{PREFIX}{}_{}", key.child_table.name, key.fk.decl_order),
            child: literal::identifier(&key.child_table.name),
            parent: literal::identifier(&key.fk.parent_table),
            pairs,
        })
    }

    /// A trigger that writes the keys of children anew before something happens to their parent. `old` is where a column of the
    /// parent's key is found.
    fn trigger(
        &self,
        name: &str,
        event: &str,
        when: &str,
        old: impl Fn(&str) -> String,
    ) -> Result<Trigger> {
        let Self {
            child,
            parent,
            pairs,
            ..
        } = self;
        let list = |write: &dyn Fn(&Pair, &str) -> String, between| {
            let parts = pairs.iter().map(|pair| write(pair, &old(&pair.parent)));
            parts.collect::<Vec<_>>().join(between)
        };
        let sets = list(&|pair, old| format!("{} = {old}", pair.child), ", ");
        let same = list(&Pair::to_sqlite, " AND ");
        let found = list(&Pair::to_engine, " AND ");
        let texts_only = match pairs.as_slice() {
            [only] if only.compared == (Comparison::AsNumbers { untyped: true }) => {
                format!(" AND {} >= ''", only.child)
            }
            _ => String::new(),
        };
        let name = format!("{}_{name}", self.name);
        let command = match self.is_generated {
            true => format!("SELECT RAISE(ABORT, 'FOREIGN KEY constraint failed') FROM {child}"),
            false => format!("UPDATE {child} SET {sets}"),
        };
        let sql = format!(
            "CREATE TRIGGER {} BEFORE {event} ON {parent} WHEN {ENFORCED}() AND ({when}) BEGIN \
             {command} WHERE {same}{texts_only} AND NOT ({found}); END",
            literal::identifier(&name)
        );
        parsed(&name, sql)
    }
}

impl Comparison {
    /// Of the types of a child's column and of the parent's, in the engine's letters for them.
    fn of(child: char, parent: char) -> Self {
        match (child, parent) {
            (TEXT, NUMERIC..=REAL) => Self::AsNumbers { untyped: false },
            (NONE | BLOB, NUMERIC..=REAL) => Self::AsNumbers { untyped: true },
            (NONE | BLOB, TEXT) => Self::AsTexts,
            _ => Self::Same,
        }
    }
}

impl Pair {
    /// Whether the child's key is the parent's.
    fn to_sqlite(&self, old: &str) -> String {
        let (found, child) = (self.to_engine(old), &self.child);
        match self.compared {
            Comparison::Same => found,
            Comparison::AsNumbers { .. } => format!(
                "({found} OR typeof({old}) IN ('integer', 'real') AND CAST({old} AS NUMERIC) = {child})"
            ),
            Comparison::AsTexts => format!(
                "({found} OR typeof({child}) IN ('integer', 'real') AND {old} = CAST({child} AS TEXT))"
            ),
        }
    }

    /// Whether the engine would see that. To it, the value of OLD in a command has no type.
    fn to_engine(&self, old: &str) -> String {
        format!("{old} = {}", self.child)
    }
}

/// The engine's tree of a trigger.
pub(crate) fn parsed(name: &str, sql: String) -> Result<Trigger> {
    match SqliteDialect.parse(&sql)?.0 {
        Some(Cmd::Stmt(stmt)) => trigger_of(name, stmt, sql),
        _ => Err(LimboError::InternalError(format!("no trigger: {sql}"))),
    }
}

/// The trigger that a CREATE TRIGGER with the text `sql` makes.
pub(crate) fn trigger_of(name: &str, stmt: Stmt, sql: String) -> Result<Trigger> {
    let Stmt::CreateTrigger {
        time,
        event,
        tbl_name,
        for_each_row,
        when_clause,
        commands,
        ..
    } = stmt
    else {
        return Err(LimboError::InternalError(format!("no trigger: {sql}")));
    };
    Ok(Trigger::new(
        name.to_lowercase(),
        sql,
        tbl_name.name.as_str().to_owned(),
        time,
        event,
        for_each_row,
        when_clause.map(|when| *when),
        commands,
        false,
        None,
    ))
}
