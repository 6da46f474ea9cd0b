//! Orphans of REPLACE: child rows that remain when REPLACE deletes their parent.
//!
//! ```sql
//! CREATE TABLE parent(id INTEGER PRIMARY KEY, name UNIQUE);
//! CREATE TABLE child(p REFERENCES parent(id));
//! CREATE INDEX by_parent ON child(p);
//! REPLACE INTO parent VALUES (2, 'a');        -- where 2 and 'a' belong to two rows
//! ```
//!
//! The engine counts one violation for each deleted parent that has children, and subtracts one for each child of the
//! new row. Two children of the new row therefore cancel the orphans of another deleted row, or any other earlier
//! violation.
//!
//! Internal triggers therefore [record](super::deferred_violations) the rows that may lack a parent when a row is
//! inserted: the children of conflicting rows, and rows without a parent that the engine only counts. They are looked
//! up as soon as the row exists, and the statement fails with a foreign key error if an orphan remains. The
//! session then determines whether a later row would have resolved the violation, as for every
//! statement that fails in this way.

use std::collections::BTreeSet;

use ferrolite_sql_functions::foreign_keys::{CHECK_REPLACED, RECORD_REPLACED};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::{Schema, Trigger};
use turso_parser::ast::{RefAct, TriggerCmd};

use super::ResolvedKey;
use super::conflicting_rows::Unique;
use super::deferred_violations::{self, OrphanRecorder, note_parents};
use super::parent_affinity::{self, PREFIX};
use super::replace_reinsert::Replacing;
use super::trigger_text::enforcing;

/// Returns the triggers that a table needs while an INSERT may replace its rows. Keys must be recorded before they are
/// checked, and of two triggers the later one runs first.
pub(crate) fn triggers(
    schema: &Schema,
    replacing: &Replacing,
    unique: &[Unique],
) -> Result<Vec<Trigger>> {
    let table = &replacing.table;
    let is_counted_wrong = |key: &ResolvedKey| {
        !key.child_table.name.eq_ignore_ascii_case(table)
            && deferred_violations::is_found_by_index(schema, key)
    };
    let keys: Vec<ResolvedKey> = to(schema, table).collect();
    if !keys.iter().any(is_counted_wrong) {
        return Ok(Vec::new());
    }
    let mut noting = Vec::new();
    if replacing.is_multi_row {
        note_others(schema, table, &mut noting)?;
        for other in written_before(schema, table) {
            note_others(schema, &other, &mut noting)?;
            for key in to(schema, &other) {
                note_parents(schema, &key, true, RECORD_REPLACED, &mut noting)?;
            }
        }
    }
    for key in &keys {
        let noted = OrphanRecorder::new(schema, key, true, RECORD_REPLACED)?;
        noted.replaced("INSERT", unique, &mut noting)?;
    }
    if !noting.is_empty() {
        let name = format!("{PREFIX}{table}_left");
        let known = schema.get_btree_table(MAIN, table);
        let rowid = known.map_or_else(
            || Ok("rowid".to_owned()),
            |it| super::trigger_text::rowid(&it),
        )?;
        let when = format!("{CHECK_REPLACED}(NEW.{rowid})");
        let check = enforcing(&name, "AFTER INSERT", table, &when, "SELECT 1")?;
        noting.insert(0, check);
    }
    Ok(noting)
}

/// Adds triggers that record rows of a table which are written without a parent.
fn note_others(schema: &Schema, table: &str, triggers: &mut Vec<Trigger>) -> Result {
    let keys = super::keys_of(schema, table);
    for key in keys.iter().filter(|key| !key.fk.deferred) {
        deferred_violations::note_children(schema, key, RECORD_REPLACED, triggers)?;
    }
    Ok(())
}

/// Returns the immediate keys that refer to a table and have no delete action. Keys that do not resolve are rejected
/// elsewhere.
fn to(schema: &Schema, table: &str) -> impl Iterator<Item = ResolvedKey> {
    let keys = super::keys_to(schema, table).into_iter();
    keys.filter(|key| key.fk.on_delete == RefAct::NoAction && !key.fk.deferred)
}

/// Returns the tables that triggers write to before they insert into `table`. The engine counts their violations
/// together.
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
            before.insert(tbl_name.as_str().to_ascii_lowercase());
        }
    }
    tables
}
