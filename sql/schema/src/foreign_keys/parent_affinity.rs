//! Parent affinity: child rows match their parent by the affinity of the parent's column.
//!
//! ```sql
//! CREATE TABLE parent(id INTEGER PRIMARY KEY);
//! CREATE TABLE child(parent TEXT REFERENCES parent(id) ON DELETE CASCADE);
//! ```
//!
//! In SQLite a child with `'01'` belongs to the parent 1, and so does one with the string `'1'` in a column without a
//! type. The engine applies that rule when a child is written. When a parent is deleted or its key changes, however, it
//! compares by the affinity of the child's column, and misses such children.
//!
//! [Actions](actions) are edited to find them. For a key without an action, the engine misses them only through an
//! index, or where the parent is TEXT. An internal trigger, which exists only in the engine's in-memory schema, then
//! [counts](missed_children) them just before the change. Rows that REPLACE deletes fire no triggers, so for them the
//! trigger fires for the new row, and is installed only for such statements. Under RESTRICT, and for a generated key,
//! such a child fails the statement at once.

pub mod actions;
pub mod missed_children;

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrolite_sql_functions::foreign_keys::RECORD_DEFERRED;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_syntax::ast::tables::has_deferred_actions;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_text::literal;
use limbo_core::schema::{Schema, Trigger};
use limbo_core::{Connection, LimboError};
use turso_parser::ast::{RefAct, Stmt};

use super::conflicting_rows::{self, Unique};
use super::replace_reinsert::{self, Replacing};
use super::{
    ResolvedKey, all_keys, deferred_violations, is_generated, own_old_key, quoted_names,
    replace_orphans, resolved_keys, trigger_text,
};

/// The engine's affinity codes, from no affinity to the numeric ones.
const NONE: char = '@';
const BLOB: char = 'A';
const TEXT: char = 'B';
const NUMERIC: char = 'C';
const INTEGER: char = 'D';
const REAL: char = 'E';

/// The prefix of the names of internal triggers.
pub const PREFIX: &str = "ferrolite_children_";

/// Whether a trigger is an internal one.
pub fn is_internal(trigger: &Trigger) -> bool {
    trigger.name.starts_with(PREFIX)
}

/// Whether the engine's DROP TABLE may treat children differently than a DELETE: it misses some, sets their key to a
/// default whose parent is dropped as well, or runs several actions in the wrong order.
pub fn may_miss_children(schema: &Schema, parent: &str) -> bool {
    let referring = super::keys_to(schema, parent);
    let actions = || referring.iter().map(|key| key.fk.on_delete);
    actions().any(|it| it == RefAct::SetDefault)
        || actions().filter(|it| super::acts(*it)).count() > 1
        || differ_in_type(schema, parent)
}

/// Whether the engine may miss children of a table because their affinity differs.
pub(crate) fn differ_in_type(schema: &Schema, parent: &str) -> bool {
    keys(schema, Some(parent)).next().is_some()
}

/// A foreign key for which the engine may miss children.
struct Key {
    resolved: ResolvedKey,
    pairs: Vec<Pair>,
}

/// A child column and the parent column that it refers to, both quoted.
struct Pair {
    child: String,
    parent: String,
    compared: Comparison,
}

/// How SQLite compares the two columns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Comparison {
    /// In the same way as the engine.
    Same,
    /// As numbers, although the child may hold a string.
    AsNumbers {
        /// The child column has no type, so its strings sort after all numbers.
        untyped: bool,
    },
    /// As strings, although the child may hold a number.
    AsTexts,
}

/// Installs the internal triggers that the schema needs. Returns whether the schema changed.
pub fn install(connection: &Arc<Connection>) -> Result<bool> {
    let wanted = triggers(&connection.current_schema())?;
    exchange(connection, wanted)
}

/// Adds the triggers that a statement needs because REPLACE may delete rows. The session keeps them as long as it keeps
/// its schema.
pub fn before_replace(client: &SessionContext, stmt: &Stmt) -> Result {
    let schema = client.connection.current_schema();
    let mut wanted = for_replace(stmt, &schema)?;
    if !wanted.is_empty() {
        wanted.extend(triggers(&schema)?);
        drop(schema);
        exchange(&client.connection, wanted)?;
    }
    Ok(())
}

/// Installs exactly these internal triggers. Returns whether the schema changed.
fn exchange(connection: &Arc<Connection>, wanted: Vec<Trigger>) -> Result<bool> {
    let schema = connection.current_schema();
    let there = || schema.triggers(MAIN).filter(|trigger| is_internal(trigger));
    let texts: BTreeSet<&str> = there().map(|trigger| trigger.sql.as_str()).collect();
    let is_there = |wanted: &Trigger| texts.contains(wanted.sql.as_str());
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
pub fn triggers(schema: &Schema) -> Result<Vec<Trigger>> {
    if all_keys(schema).next().is_none() {
        return Ok(Vec::new());
    }
    let mut triggers = deferred_violations::triggers(schema)?;
    triggers.extend(own_old_key::triggers(schema)?);
    triggers.extend(quoted_names::triggers(schema)?);
    triggers.extend(super::upsert_keys::triggers(schema)?);
    for key in keys(schema, None) {
        let update = trigger_text::update_of_parent(&key.resolved);
        let changed = trigger_text::parent_changes(&key.resolved);
        let old = |column: &str| format!("OLD.{column}");
        if key.needs_trigger(schema, key.resolved.fk.on_delete) {
            triggers.push(key.trigger(
                schema,
                key.resolved.fk.on_delete,
                "deleted",
                "DELETE",
                "TRUE",
                old,
            )?);
        }
        if key.needs_trigger(schema, key.resolved.fk.on_update) {
            triggers.push(key.trigger(
                schema,
                key.resolved.fk.on_update,
                "updated",
                &update,
                &changed,
                old,
            )?);
        }
    }
    Ok(triggers)
}

/// Returns the triggers that a statement needs because REPLACE may delete rows.
pub fn for_replace(stmt: &Stmt, schema: &Schema) -> Result<Vec<Trigger>> {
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
        triggers.extend(quoted_names::triggers_of_replaced(
            schema, table, event, &unique,
        )?);
        for key in keys(schema, Some(table))
            .filter(|it| it.needs_trigger(schema, it.resolved.fk.on_delete))
        {
            // Without RESTRICT, the children of a row whose key returns with the new row do not matter.
            let is_lost = match key.resolved.fk.on_delete {
                RefAct::NoAction => trigger_text::list(&key.resolved, " OR ", |_, it| {
                    format!("{it} IS NOT NEW.{it}")
                }),
                _ => "TRUE".to_owned(),
            };
            for (nth, Unique { lookup, .. }) in unique.iter().enumerate() {
                let lookup = format!("{lookup} AND ({is_lost})");
                triggers.push(key.trigger(
                    schema,
                    key.resolved.fk.on_delete,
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

/// Returns the keys for which the engine may miss children, optionally only those that refer to `parent`.
fn keys<'a>(schema: &'a Schema, parent: Option<&'a str>) -> impl Iterator<Item = Key> + 'a {
    let resolved = resolved_keys(schema, move |_, key| {
        parent.is_none_or(|parent| key.parent_table.eq_ignore_ascii_case(parent))
    });
    resolved.filter_map(|key| Key::of(key, schema))
}

impl Key {
    /// Returns the key if the engine may miss children for it.
    fn of(key: ResolvedKey, schema: &Schema) -> Option<Self> {
        let parent = schema.get_btree_table(key.fk.parent_namespace, &key.fk.parent_table)?;
        let pairs = key.fk.child_columns.iter().zip(key.parent_cols.iter());
        let pairs = pairs.map(|(child, column)| {
            let own = key.child_table.get_column(child);
            let own = own.map_or(NONE, |(_, own)| own.affinity().aff_mask());
            // A name that matches no column refers to the rowid.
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
        (!is_alike).then_some(Self {
            resolved: key,
            pairs,
        })
    }

    /// Whether the engine would overlook children in an event that has this action.
    fn needs_trigger(&self, schema: &Schema, action: RefAct) -> bool {
        let key = &self.resolved;
        if super::acts(action) {
            return is_generated(key);
        }
        self.pairs.iter().any(|pair| pair.compared == Comparison::AsTexts)
            || deferred_violations::is_found_by_index(schema, key)
            // The triggers that record the children then compare as an index does.
            || key.fk.deferred && has_deferred_actions(schema)
    }

    /// Builds a trigger that makes missed children known before their parent changes. `old` returns the expression
    /// for a column of the parent key.
    fn trigger(
        &self,
        schema: &Schema,
        action: RefAct,
        name: &str,
        event: &str,
        when: &str,
        old: impl Fn(&str) -> String,
    ) -> Result<Trigger> {
        let (key, pairs) = (&self.resolved, &self.pairs);
        let child = literal::identifier(&key.child_table.name);
        let list = |write: &dyn Fn(&Pair, &str) -> String, between| {
            let parts = pairs.iter().map(|pair| write(pair, &old(&pair.parent)));
            parts.collect::<Vec<_>>().join(between)
        };
        let same = list(&Pair::to_sqlite, " AND ");
        let found = list(&Pair::to_engine, " AND ");
        let texts_only = match pairs.as_slice() {
            [only] if only.compared == (Comparison::AsNumbers { untyped: true }) => {
                format!(" AND {} >= ''", only.child)
            }
            _ => String::new(),
        };
        let raising = |message: &str| format!("SELECT RAISE(ABORT, '{message}') FROM {child}");
        let command = match is_generated(key) || action != RefAct::NoAction {
            true => raising("FOREIGN KEY constraint failed"),
            false if key.fk.deferred => {
                let query = literal::text(&deferred_violations::of_child(schema, key)?);
                let rowid = trigger_text::rowid(&key.child_table)?;
                let count = match has_deferred_actions(schema) {
                    true => String::new(),
                    false => format!(", RAISE(ABORT, '{}')", missed_children::DEFERRED),
                };
                format!("SELECT {RECORD_DEFERRED}({query}, {rowid}, {rowid}){count} FROM {child}")
            }
            false => raising(missed_children::IMMEDIATE),
        };
        let command = format!("{command} WHERE {same}{texts_only} AND NOT ({found})");
        let (event, when) = (format!("BEFORE {event}"), format!("({when})"));
        let name = trigger_text::name(key, name);
        trigger_text::enforcing(&name, &event, &key.fk.parent_table, &when, &command)
    }
}

impl Comparison {
    /// Classifies the affinity codes of a child column and its parent column.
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
    /// Returns the condition under which SQLite matches the child's key to the parent's.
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

    /// Returns the condition under which the engine does. In a trigger command, a value of OLD has no affinity.
    fn to_engine(&self, old: &str) -> String {
        format!("{old} = {}", self.child)
    }
}

/// Builds the trigger that a CREATE TRIGGER with the text `sql` defines.
pub fn trigger_of(name: &str, stmt: Stmt, sql: String) -> Result<Trigger> {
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
        name.to_ascii_lowercase(),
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
