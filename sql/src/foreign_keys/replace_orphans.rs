//! Children that are left behind when REPLACE deletes their parent.
//!
//! ```sql
//! CREATE TABLE parent(id INTEGER PRIMARY KEY, name UNIQUE);
//! CREATE TABLE child(p REFERENCES parent(id));
//! CREATE INDEX by_parent ON child(p);
//! REPLACE INTO parent VALUES (2, 'a');        -- where 2 and 'a' belong to two rows
//! ```
//!
//! The engine counts one for each parent that goes and has children, and takes one off for each child of the row that comes. So two
//! children of the new row make up for those that another row leaves, or for whatever else was hurt by then.
//!
//! So triggers of ours [note](super::deferred_violations) what is without a parent when a row comes: children of rows that are in its way, and rows that
//! lack a parent themselves where the engine only counts them. As soon as the row is there they are looked up, and the statement fails by its
//! foreign keys if some are left. Whether a later row would have made them whole is found out as for all statements that
//! [fail in this way](crate::session).

use std::collections::BTreeSet;

use ferrolite_sql_text::literal;
use limbo_core::NamespaceId;
use limbo_core::schema::{ResolvedFkRef, Schema, Trigger};
use turso_parser::ast::{RefAct, TriggerCmd};

use super::conflicting_rows::Unique;
use super::deferred_violations::{self, OrphanRecorder};
use super::parent_affinity::{self, PREFIX};
use super::replace_reinsert::Replacing;
use crate::ast::visit::Result;
use crate::functions::foreign_keys::{CHECK_REPLACED, ENFORCED, RECORD_REPLACED};

const MAIN: NamespaceId = NamespaceId::ROOT;

/// The triggers that a table needs while its rows may be replaced by an INSERT. What is noted has to be there before it is looked up, and
/// of two triggers the later one comes first.
pub(crate) fn triggers(
    schema: &Schema,
    replacing: &Replacing,
    unique: &[Unique],
) -> Result<Vec<Trigger>> {
    let table = &replacing.table;
    let is_counted_wrong = |key: &ResolvedFkRef| {
        !key.child_table.name.eq_ignore_ascii_case(table)
            && deferred_violations::is_found_by_index(schema, key)
    };
    let keys: Vec<ResolvedFkRef> = to(schema, table).collect();
    if !keys.iter().any(is_counted_wrong) {
        return Ok(Vec::new());
    }
    let mut noting = Vec::new();
    if replacing.is_multi_row {
        note_others(schema, table, &mut noting)?;
        for other in written_before(schema, table) {
            note_others(schema, &other, &mut noting)?;
            for key in to(schema, &other) {
                deferred_violations::note_parents(
                    schema,
                    &key,
                    true,
                    RECORD_REPLACED,
                    &mut noting,
                )?;
            }
        }
    }
    for key in &keys {
        let noted = OrphanRecorder::new(schema, key, true, RECORD_REPLACED)?;
        noted.replaced(table, "INSERT", unique, &mut noting)?;
    }
    if !noting.is_empty() {
        let name = format!("{PREFIX}{table}_left");
        let sql = format!(
            "CREATE TRIGGER {} AFTER INSERT ON {} WHEN {ENFORCED}() AND {CHECK_REPLACED}(NEW.rowid) BEGIN SELECT 1; END",
            literal::identifier(&name),
            literal::identifier(table)
        );
        noting.insert(0, parent_affinity::parsed(&name, sql)?);
    }
    Ok(noting)
}

/// Notes rows of a table that come without a parent.
fn note_others(schema: &Schema, table: &str, triggers: &mut Vec<Trigger>) -> Result {
    let keys = schema.resolved_fks_for_child(MAIN, table, None);
    for key in keys.iter().flatten().filter(|key| !key.fk.deferred) {
        deferred_violations::note_children(schema, key, RECORD_REPLACED, triggers)?;
    }
    Ok(())
}

/// The keys that lead to a table, do nothing when a row of it goes, and are not deferred. One that leads nowhere is for others to refuse.
fn to(schema: &Schema, table: &str) -> impl Iterator<Item = ResolvedFkRef> {
    let keys = schema.resolved_fks_referencing(MAIN, table);
    let keys = keys.into_iter().flatten();
    keys.filter(|key| {
        key.fk.on_delete == RefAct::NoAction && !key.fk.deferred && key.child_namespace == MAIN
    })
}

/// The tables to which triggers write before they write to `table`. What that hurts is counted together.
fn written_before(schema: &Schema, table: &str) -> BTreeSet<String> {
    let mut tables = BTreeSet::new();
    for trigger in schema
        .triggers(MAIN)
        .filter(|trigger| !parent_affinity::is_internal(trigger))
    {
        let mut before = BTreeSet::new();
        for command in &trigger.commands {
            let (TriggerCmd::Insert { tbl_name, .. }
            | TriggerCmd::Update { tbl_name, .. }
            | TriggerCmd::Delete { tbl_name, .. }) = command
            else {
                continue;
            };
            let is_it = tbl_name.as_str().eq_ignore_ascii_case(table);
            if is_it && matches!(command, TriggerCmd::Insert { .. }) {
                tables.extend(before.iter().cloned());
            }
            before.insert(tbl_name.as_str().to_lowercase());
        }
    }
    tables
}
