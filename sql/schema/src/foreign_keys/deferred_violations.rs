//! Deferred foreign key violations: records the keys that must be checked at COMMIT.
//!
//! ```sql
//! CREATE TABLE child(p REFERENCES parent(id) DEFERRABLE INITIALLY DEFERRED);
//! CREATE INDEX children ON child(p);
//! BEGIN; DELETE FROM parent WHERE id = 1; …; COMMIT;
//! ```
//!
//! When a parent is deleted before its children, SQLite counts one violation per child, and subtracts one as each child
//! is deleted; a remainder makes COMMIT fail. The engine finds the children through the index and counts only one.
//! Deleting the first child would then hide the remaining orphans, and deleting the second would hide those of another
//! parent.
//!
//! An internal trigger, which exists only in the engine's in-memory schema, therefore records the keys of deleted
//! parents that have children. They are looked up
//! [before COMMIT](ferrolite_sql_runtime::context::pending_keys::PendingKeys::has_orphans).
//!
//! If a deferred key has an action such as ON DELETE CASCADE, the engine's count is meaningless: it subtracts one for
//! each cascaded child that it never counted. In that case every child that lacks a parent at any time is recorded by
//! its rowid.

use ferrolite_sql_functions::foreign_keys::RECORD_DEFERRED;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::temporary;
use ferrolite_sql_syntax::ast::tables::has_deferred_actions;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_text::literal::{self, identifier};
use limbo_core::schema::{Schema, Trigger};
use turso_parser::ast::RefAct;

use super::conflicting_rows::Unique;
use super::trigger_text::{self, enforcing, list, parent_changes, update_of_parent};
use super::{ResolvedKey, orphan_queries, resolved_keys};

/// The triggers that the schema needs.
pub(crate) fn triggers(schema: &Schema) -> Result<Vec<Trigger>> {
    let mut triggers = Vec::new();
    let counts_wrong = has_deferred_actions(schema);
    for key in resolved_keys(schema, |_, key| key.deferred) {
        let is_indexed = is_found_by_index(schema, &key);
        if counts_wrong {
            note_children(schema, &key, RECORD_DEFERRED, &mut triggers)?;
        }
        if is_indexed || counts_wrong {
            note_parents(schema, &key, is_indexed, RECORD_DEFERRED, &mut triggers)?;
        }
    }
    Ok(triggers)
}

/// Returns the triggers that a table needs while REPLACE may delete its rows. Those deletions fire no triggers.
pub(crate) fn triggers_of_replaced(
    schema: &Schema,
    parent: &str,
    event: &str,
    unique: &[Unique],
) -> Result<Vec<Trigger>> {
    let mut triggers = Vec::new();
    let counts_wrong = has_deferred_actions(schema);
    let deferred = resolved_keys(schema, |_, key| key.deferred);
    for key in deferred.filter(|key| key.fk.parent_table.eq_ignore_ascii_case(parent)) {
        let is_indexed = is_found_by_index(schema, &key);
        if key.fk.on_delete != RefAct::NoAction || !is_indexed && !counts_wrong {
            continue;
        }
        let noted = OrphanRecorder::new(schema, &key, is_indexed, RECORD_DEFERRED)?;
        noted.replaced(event, unique, &mut triggers)?;
    }
    Ok(triggers)
}

/// Whether the engine finds the children of a parent by an index.
pub(crate) fn is_found_by_index(schema: &Schema, key: &ResolvedKey) -> bool {
    let columns = &key.fk.child_columns;
    let mut indexes = schema.get_indices(MAIN, &key.child_table.name);
    indexes.any(|index| {
        let mut pairs = index.columns.iter().zip(columns.iter());
        index.columns.len() == columns.len()
            && pairs.all(|(own, column)| own.name.eq_ignore_ascii_case(column))
    })
}

/// Returns the trigger that records the children of deleted rows for an immediate, self-referencing key.
pub(crate) fn of_tree(schema: &Schema, key: &ResolvedKey) -> Result<Trigger> {
    let noted = OrphanRecorder::new(schema, key, true, RECORD_DEFERRED)?;
    let old = |column: &str| format!("OLD.{column}");
    noted.trigger("tree", "DELETE", "TRUE", old)
}

/// Builds triggers that record the children which lose their parent.
pub(crate) struct OrphanRecorder<'k> {
    key: &'k ResolvedKey,
    /// The SQL function that records a key.
    note: &'static str,
    /// The query that is recorded with the key, as an SQL string literal.
    query: String,
    /// Records the parent's key, which an index can look up, instead of each child's rowid. One child then represents
    /// all.
    by_key: bool,
}

impl<'k> OrphanRecorder<'k> {
    pub(crate) fn new(
        schema: &Schema,
        key: &'k ResolvedKey,
        by_key: bool,
        note: &'static str,
    ) -> Result<Self> {
        let query = match by_key {
            true => of_key(temporary::database_of(schema), key),
            false => of_child(schema, key)?,
        };
        Ok(Self {
            key,
            note,
            query: literal::text(&query),
            by_key,
        })
    }

    /// Adds triggers that record the children of conflicting rows, unless the new row has the same parent key.
    pub(crate) fn replaced(
        &self,
        event: &str,
        unique: &[Unique],
        triggers: &mut Vec<Trigger>,
    ) -> Result {
        let others = list(self.key, " OR ", |_, it| format!("{it} IS NOT NEW.{it}"));
        for (nth, Unique { columns, lookup }) in unique.iter().enumerate() {
            let mut parents = self.key.parent_cols.iter().map(|it| identifier(it));
            if parents.all(|it| columns.iter().any(|own| own.eq_ignore_ascii_case(&it))) {
                continue;
            }
            let lookup = format!("{lookup} AND ({others})");
            triggers.push(self.trigger(
                &format!("replaced_{event}_{nth}"),
                event,
                &format!("EXISTS (SELECT 1 {lookup})"),
                |column| format!("ifnull((SELECT {column} {lookup}), NULL)"),
            )?);
        }
        Ok(())
    }

    /// Builds a trigger that records children before their parent changes. `old` returns the expression for a column of
    /// the parent key.
    fn trigger(
        &self,
        name: &str,
        event: &str,
        when: &str,
        old: impl Fn(&str) -> String,
    ) -> Result<Trigger> {
        let (key, note, query) = (self.key, self.note, &self.query);
        let child = identifier(&key.child_table.name);
        let same = list(key, " AND ", |child, it| format!("{child} = {}", old(it)));
        let rowid = trigger_text::rowid(&key.child_table)?;
        let (noted, end) = match self.by_key {
            true => (list(key, ", ", |_, parent| old(parent)), " LIMIT 1"),
            false => (rowid.clone(), ""),
        };
        let command =
            format!("SELECT {note}({query}, {rowid}, {noted}) FROM {child} WHERE {same}{end}");
        let (event, when) = (format!("BEFORE {event}"), format!("({when})"));
        let name = name_of(key, name);
        enforcing(&name, &event, &key.fk.parent_table, &when, &command)
    }
}

fn name_of(key: &ResolvedKey, what: &str) -> String {
    trigger_text::name(key, &format!("owed_{what}"))
}

/// Returns the query for a child with a given key that no parent has.
pub(crate) fn of_key(database: &str, key: &ResolvedKey) -> String {
    let list = |name: &str, columns: &mut dyn Iterator<Item = &String>| {
        let same = columns.zip(1..);
        let same = same.map(|(column, nth)| format!("{name}.{} = ?{nth}", identifier(column)));
        same.collect::<Vec<_>>().join(" AND ")
    };
    format!(
        "SELECT 1 FROM {database}.{} AS child WHERE {} AND NOT EXISTS (SELECT 1 FROM {database}.{} AS parent WHERE {}) LIMIT 1",
        identifier(&key.child_table.name),
        list("child", &mut key.fk.child_columns.iter()),
        identifier(&key.fk.parent_table),
        list("parent", &mut key.parent_cols.iter()),
    )
}

/// Returns the query for the child with a given rowid, if it has no parent.
pub(super) fn of_child(schema: &Schema, key: &ResolvedKey) -> Result<String> {
    let orphans = orphan_queries::orphans_of(schema, &key.child_table, &key.fk)?;
    let rowid = trigger_text::rowid(&key.child_table)?;
    Ok(format!("{orphans} AND child.{rowid} = ?1"))
}

/// Adds triggers that record children which are written without a parent.
pub(crate) fn note_children(
    schema: &Schema,
    key: &ResolvedKey,
    note: &str,
    triggers: &mut Vec<Trigger>,
) -> Result {
    let (child, parent) = (&key.child_table, identifier(&key.fk.parent_table));
    let query = literal::text(&of_child(schema, key)?);
    let given = list(key, " AND ", |child, _| format!("NEW.{child} IS NOT NULL"));
    let same = list(key, " AND ", |child, it| format!("{it} = NEW.{child}"));
    let when = format!("{given} AND NOT EXISTS (SELECT 1 FROM {parent} WHERE {same})");
    let rowid = trigger_text::rowid(child)?;
    let command = format!("SELECT {note}({query}, NEW.{rowid}, NEW.{rowid})");
    // A child whose rowid changes must be recorded again.
    let alias = child.columns().iter().filter(|it| it.is_rowid_alias());
    let alias = alias.filter_map(|column| Some(identifier(column.name.as_deref()?)));
    let columns = key.fk.child_columns.iter().map(|it| identifier(it));
    let changed: Vec<String> = columns.chain(alias).collect();
    let update = format!(
        "AFTER UPDATE OF {}, rowid, oid, _rowid_",
        changed.join(", ")
    );
    for (event, what) in [("AFTER INSERT", "inserted"), (update.as_str(), "changed")] {
        let name = name_of(key, what);
        triggers.push(enforcing(&name, event, &child.name, &when, &command)?);
    }
    Ok(())
}

/// Adds triggers that record children whose parent is deleted or gets another key.
pub(crate) fn note_parents(
    schema: &Schema,
    key: &ResolvedKey,
    by_key: bool,
    note: &'static str,
    triggers: &mut Vec<Trigger>,
) -> Result {
    let (update, changed) = (update_of_parent(key), parent_changes(key));
    let noted = OrphanRecorder::new(schema, key, by_key, note)?;
    for (event, what, action, when) in [
        ("DELETE", "deleted", key.fk.on_delete, "TRUE"),
        (&update, "updated", key.fk.on_update, &changed),
    ] {
        if action == RefAct::NoAction {
            let old = |column: &str| format!("OLD.{column}");
            triggers.push(noted.trigger(what, event, when, old)?);
        }
    }
    Ok(())
}
