//! Foreign key actions on a table whose name begins with a quote character.
//!
//! ```sql
//! CREATE TABLE """child"(id REFERENCES parent ON DELETE CASCADE);
//! DELETE FROM parent;
//! ```
//!
//! The engine builds the statement of an action from names that it unquotes a second time. It would panic, or change
//! another table. Such a key is therefore [described](parent_keys) as NO ACTION, and internal triggers perform its
//! actions. Any child that they miss is reported as a violation. The rows that REPLACE deletes fire no triggers, so
//! replacing a parent row is rejected.

use std::sync::Arc;

use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::parser::schema_text::begins_with_quote;
use ferrolite_sql_text::literal;
use limbo_core::schema::{BTreeTable, ForeignKey, Schema, Trigger};
use turso_parser::ast::RefAct;

use super::conflicting_rows::Unique;
use super::{ResolvedKey, acts, parent_keys, resolved_keys, trigger_text};

/// Removes the actions that the engine cannot compile from a table's keys.
pub fn remove_actions(table: &mut Arc<BTreeTable>, schema: &Schema) {
    let is_quoted = begins_with_quote(&table.name);
    parent_keys::replace(table, schema, |key, _| {
        let plain = |action| match acts(action) {
            true => RefAct::NoAction,
            false => action,
        };
        (is_quoted && (acts(key.on_delete) || acts(key.on_update))).then(|| ForeignKey {
            on_delete: plain(key.on_delete),
            on_update: plain(key.on_update),
            ..key.clone()
        })
    });
}

/// Returns the keys whose actions were removed, each with its declared form.
fn keys(schema: &Schema) -> impl Iterator<Item = (ResolvedKey, ForeignKey)> {
    let removed = |key: &ForeignKey| {
        let declared = parent_keys::declared(key)?;
        let is_same = (declared.on_delete, declared.on_update) == (key.on_delete, key.on_update);
        (!is_same).then_some(declared)
    };
    let resolved = resolved_keys(schema, move |_, key| removed(key).is_some());
    resolved.filter_map(move |key| removed(&key.fk).map(|declared| (key, declared)))
}

/// The triggers that the schema needs.
pub(super) fn triggers(schema: &Schema) -> Result<Vec<Trigger>> {
    let mut triggers = Vec::new();
    for (key, declared) in keys(schema) {
        if acts(declared.on_delete) {
            let command = command(&key, declared.on_delete, true);
            triggers.push(trigger(&key, "deleted", "AFTER DELETE", "TRUE", &command)?);
        }
        if acts(declared.on_update) {
            let when = trigger_text::parent_changes(&key);
            let command = command(&key, declared.on_update, false);
            triggers.push(trigger(&key, "updated", "AFTER UPDATE", &when, &command)?);
        }
    }
    Ok(triggers)
}

/// Whether a trigger performs an ON DELETE action.
pub(super) fn acts_on_delete(trigger: &Trigger) -> bool {
    super::parent_affinity::is_internal(trigger) && trigger.name.ends_with("_quoted_deleted")
}

/// Returns the triggers that reject a statement when REPLACE would delete a row of `parent`.
pub(super) fn triggers_of_replaced(
    schema: &Schema,
    parent: &str,
    event: &str,
    unique: &[Unique],
) -> Result<Vec<Trigger>> {
    let mut triggers = Vec::new();
    for (key, declared) in keys(schema) {
        if !acts(declared.on_delete) || !declared.parent_table.eq_ignore_ascii_case(parent) {
            continue;
        }
        let message = literal::text(&format!(
            "REPLACE is not supported for rows of {parent}, because the name of its child table {} begins with a \
             quote character; rename it, or use ON CONFLICT … DO UPDATE",
            key.child_table.name
        ));
        for (nth, Unique { lookup, .. }) in unique.iter().enumerate() {
            triggers.push(trigger(
                &key,
                &format!("replaced_{event}_{nth}"),
                &format!("BEFORE {event}"),
                &format!("EXISTS (SELECT 1 {lookup})"),
                &format!("SELECT RAISE(ABORT, {message})"),
            )?);
        }
    }
    Ok(triggers)
}

/// Returns the statement that performs an action.
fn command(key: &ResolvedKey, action: RefAct, is_delete: bool) -> String {
    let (mut sets, mut same) = (Vec::new(), Vec::new());
    for (child, parent) in key.fk.child_columns.iter().zip(key.parent_cols.iter()) {
        let column = key.child_table.get_column(child);
        let default = column.and_then(|(_, column)| column.default.as_ref());
        let [child, parent] = [child, parent].map(|name| literal::identifier(name));
        sets.push(match (action, default) {
            (RefAct::Cascade, _) => format!("{child} = NEW.{parent}"),
            (RefAct::SetDefault, Some(default)) => format!("{child} = {default}"),
            _ => format!("{child} = NULL"),
        });
        same.push(format!("OLD.{parent} = {child}"));
    }
    let (table, same) = (
        literal::identifier(&key.child_table.name),
        same.join(" AND "),
    );
    match is_delete && action == RefAct::Cascade {
        true => format!("DELETE FROM {table} WHERE {same}"),
        false => format!("UPDATE {table} SET {} WHERE {same}", sets.join(", ")),
    }
}

fn trigger(
    key: &ResolvedKey,
    name: &str,
    event: &str,
    when: &str,
    command: &str,
) -> Result<Trigger> {
    let name = trigger_text::name(key, &format!("quoted_{name}"));
    let when = format!("({when})");
    trigger_text::enforcing(&name, event, &key.fk.parent_table, &when, command)
}
