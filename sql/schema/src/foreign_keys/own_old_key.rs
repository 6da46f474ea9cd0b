//! A row cannot be the child of the key that it gives up.
//!
//! ```sql
//! CREATE TABLE tree(id INTEGER PRIMARY KEY, up REFERENCES tree(id));
//! UPDATE tree SET id = 2, up = 1 WHERE id = 1;        -- FOREIGN KEY constraint failed
//! ```
//!
//! The engine looks for the new parent before it rewrites the row, and finds the row itself. An internal trigger
//! therefore assigns the child key to itself in this case, so that the engine looks again.

use ferrolite_sql_functions::foreign_keys::ENFORCED;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_text::literal;
use limbo_core::schema::{Schema, Trigger};

use super::parent_keys::declared_actions;
use super::trigger_text::{self, list, parent_changes, update_of_parent};
use super::{ResolvedKey, acts, is_generated, resolved_keys};

/// The triggers that the schema needs. An update action changes the row, so its key needs none.
pub(super) fn triggers(schema: &Schema) -> Result<Vec<Trigger>> {
    let own = resolved_keys(schema, |child, key| {
        key.parent_table.eq_ignore_ascii_case(&child.name)
    });
    let own = own.filter(|key| !acts(declared_actions(&key.fk).1) && !is_generated(key));
    own.map(|key| trigger(&key)).collect()
}

fn trigger(key: &ResolvedKey) -> Result<Trigger> {
    let (name, table) = (trigger_text::name(key, "own"), &key.child_table.name);
    let event = format!("AFTER {}", update_of_parent(key));
    let quoted = literal::identifier(table);
    // OLD has no affinity, so the two may differ in type. The search for the parent makes the test exact.
    let refers = list(key, " AND ", |child, it| {
        format!("(OLD.{it} = NEW.{child} OR OLD.{it} + 0 = NEW.{child} + 0)")
    });
    let same = list(key, " AND ", |child, it| {
        format!("parent.{it} = +NEW.{child}")
    });
    let when = format!(
        "({}) AND {refers} AND {ENFORCED}() AND NOT EXISTS (SELECT 1 FROM {quoted} AS parent WHERE {same})",
        parent_changes(key)
    );
    let sets = list(key, ", ", |child, _| format!("{child} = {child}"));
    let rowid = trigger_text::rowid(&key.child_table)?;
    let command = format!("UPDATE {quoted} SET {sets} WHERE {rowid} = NEW.{rowid}");
    trigger_text::trigger(&name, &event, table, &when, &command)
}
