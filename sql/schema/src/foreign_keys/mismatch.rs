//! Foreign key mismatch: a foreign key whose parent columns are not a unique key.
//!
//! ```sql
//! CREATE TABLE parent(a);
//! CREATE TABLE child(x REFERENCES parent(a));
//! DELETE FROM parent;                         -- foreign key mismatch - "child" referencing "parent"
//! ```
//!
//! SQLite reports the mismatch when a child row or those columns of a parent row change. The engine reports it for
//! children, but would change a parent without any check. DROP TABLE ignores such keys in SQLite. The engine rejects
//! it, so the keys are hidden from the engine for that statement.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::{SessionContext, settings};
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::LimboError;
use limbo_core::schema::{BTreeTable, ForeignKey, Index, Schema};
use turso_parser::ast::{InsertBody, OneSelect, RefAct, ResolveType, Stmt, TriggerEvent};

use super::replace_reinsert::{self, Reached};
use super::{all_keys, defer_pragma, hazards, parent_affinity, parent_keys};
use crate::table_syntax::assigns;

/// Precedes the name of a parent table to hide it from the engine.
const HIDDEN: char = '\0';

/// Whether this process has ever hidden a key. Until then, no statement has to search all tables for one.
static HAS_HIDDEN: AtomicBool = AtomicBool::new(false);

/// A foreign key whose parent table exists but has no matching unique key.
struct Mismatch {
    child: String,
    parent: String,
    /// The parent columns that the key names, or else the primary key.
    columns: Vec<String>,
    deferred: bool,
}

fn mismatches(client: &SessionContext, schema: &Arc<Schema>) -> Arc<Vec<Mismatch>> {
    client.mismatches.get(schema, find)
}

fn find(schema: &Schema) -> Vec<Mismatch> {
    let found = all_keys(schema).filter_map(|(child, key)| {
        let parent = schema.get_btree_table(MAIN, &key.parent_table)?;
        (!leads_to_key(schema, &parent, key)).then(|| Mismatch {
            child: child.name.clone(),
            parent: parent.name.clone(),
            columns: columns(&parent, parent_keys::declared(key).as_ref().unwrap_or(key)),
            deferred: key.deferred,
        })
    });
    found.collect()
}

/// The parent columns that a key names, or else the primary key.
pub(super) fn columns(parent: &BTreeTable, key: &ForeignKey) -> Vec<String> {
    if !key.parent_columns.is_empty() {
        return key.parent_columns.to_vec();
    }
    let primary = parent.primary_key_columns.iter();
    primary.map(|(column, _)| column.clone()).collect()
}

/// Whether the parent columns of a foreign key are unique.
pub fn leads_to_key(schema: &Schema, parent: &BTreeTable, key: &ForeignKey) -> bool {
    let columns = columns(parent, key);
    if columns.is_empty() || columns.len() != key.child_columns.len() {
        return false;
    }
    let is_in = |name: &str| columns.iter().any(|it| it.eq_ignore_ascii_case(name));
    if let [only] = columns.as_slice()
        && let Some((_, column)) = parent.get_column(only)
        && column.is_rowid_alias()
    {
        return true;
    }
    let primary = &parent.primary_key_columns;
    let is_primary = !parent.has_rowid
        && primary.len() == columns.len()
        && primary.iter().all(|(own, _)| is_in(own));
    let mut indexes = schema.get_indices(MAIN, &parent.name);
    is_primary || indexes.any(|index| enforces(index, parent, &columns))
}

/// Whether an index makes exactly these columns unique, in any order and under their own collations.
pub(super) fn enforces(index: &Index, parent: &BTreeTable, columns: &[String]) -> bool {
    index.unique
        && index.where_clause.is_none()
        && index.columns.len() == columns.len()
        && index.columns.iter().all(|own| {
            let column = parent.get_column(&own.name);
            column
                .is_some_and(|(nth, it)| nth == own.pos_in_table && it.collation() == own.collation)
                && columns.iter().any(|it| it.eq_ignore_ascii_case(&own.name))
        })
}

/// Rejects a statement that SQLite rejects for a mismatch, before the engine compiles it.
pub fn check(client: &SessionContext, stmt: &Stmt) -> Result {
    let is_concerned = matches!(
        stmt,
        Stmt::Insert { .. } | Stmt::Update(_) | Stmt::Delete { .. } | Stmt::DropTable { .. }
    );
    if !is_concerned || !client.connection.foreign_keys_enabled() {
        return Ok(());
    }
    match stmt {
        // The corrections of the temporary schema hide its keys.
        Stmt::DropTable { .. } if client.temporary.is_target(stmt) => return Ok(()),
        Stmt::DropTable { tbl_name, .. } => return hide(client, tbl_name.name.as_str()),
        _ => {}
    }
    let schema = client.schema_of_target(stmt);
    let found = mismatches(client, &schema);
    let refused = found.iter().find(|it| it.is_touched(client, &schema, stmt));
    refused.map_or(Ok(()), |it| Err(error(&it.child, &it.parent)))
}

pub(super) fn error(child: &str, parent: &str) -> LimboError {
    let message = format!("foreign key mismatch - \"{child}\" referencing \"{parent}\"");
    LimboError::ForeignKeyConstraint(message)
}

impl Mismatch {
    /// Whether a statement changes parent rows such that SQLite would look for their children.
    fn is_touched(&self, client: &SessionContext, schema: &Schema, stmt: &Stmt) -> bool {
        let is_parent = |name: &str| name.eq_ignore_ascii_case(&self.parent);
        let is_itself = match stmt {
            Stmt::Delete { tbl_name, .. } => is_parent(tbl_name.name.as_str()),
            Stmt::Update(update) if is_parent(update.tbl_name.name.as_str()) => {
                // This includes changes for which the row's own parents must be looked up.
                let table = schema.get_btree_table(MAIN, &self.parent);
                let own = table.iter().flat_map(|table| &table.foreign_keys);
                let own = own.flat_map(|key| key.child_columns.iter());
                let mut columns = self.columns.iter().chain(own);
                columns.any(|column| assigns(&update.sets, column))
            }
            Stmt::Insert {
                tbl_name,
                or_conflict,
                body,
                ..
            } if is_parent(tbl_name.name.as_str()) => {
                // A new row has no children, unless they existed before it.
                let table = tbl_name.name.as_str();
                let mut triggers = schema.get_triggers_for_table(MAIN, table);
                self.deferred
                    || client.is_on(settings::DEFER_FOREIGN_KEYS)
                    || !is_one_row(body)
                    || triggers.any(|it| {
                        it.event == TriggerEvent::Insert && !parent_affinity::is_internal(it)
                    })
                    || *or_conflict == Some(ResolveType::Replace)
                        && schema.get_indices(MAIN, table).any(|index| index.unique)
            }
            _ => false,
        };
        is_itself
            || replace_reinsert::causes(schema, stmt, &self.parent)
            || self.is_updated_by_action(schema, stmt)
    }

    /// Whether an action of one of the parent's own keys may update it. SQLite then resolves all keys that refer to it.
    fn is_updated_by_action(&self, schema: &Schema, stmt: &Stmt) -> bool {
        let reached = replace_reinsert::reached(schema, stmt);
        let is_reached = |table: &str, test: fn(&Reached) -> bool| {
            let mut reached = reached.iter();
            reached.any(|it| it.table.eq_ignore_ascii_case(table) && test(it))
        };
        let table = schema.get_btree_table(MAIN, &self.parent);
        let mut own = table.iter().flat_map(|table| &table.foreign_keys);
        is_reached(&self.parent, |it| it.updates)
            && own.any(|key| {
                matches!(key.on_delete, RefAct::SetNull | RefAct::SetDefault)
                    && is_reached(&key.parent_table, |it| it.removes_keys && !it.updates)
            })
    }
}

pub fn is_one_row(body: &InsertBody) -> bool {
    match body {
        InsertBody::DefaultValues => true,
        InsertBody::Select(select, _) => match &select.body.select {
            OneSelect::Values(rows) => rows.len() == 1 && select.body.compounds.is_empty(),
            OneSelect::Select { .. } => false,
        },
    }
}

/// Prepares for dropping a table: hides the mismatched keys that refer to it from the engine.
pub fn hide(client: &SessionContext, table: &str) -> Result {
    hazards::before_drop(client)?;
    let schema = client.connection.current_schema();
    let Some(parent) = schema.get_btree_table(MAIN, table) else {
        return Ok(());
    };
    defer_pragma::change(client, |_, key| {
        let is_one =
            key.parent_table.eq_ignore_ascii_case(table) && !leads_to_key(&schema, &parent, key);
        if is_one {
            HAS_HIDDEN.store(true, Ordering::Release);
        }
        is_one.then(|| ForeignKey {
            parent_table: format!("{HIDDEN}{}", key.parent_table),
            ..key.clone()
        })
    })
}

/// Removes a table's own mismatched and self-referencing keys, before all of its rows are deleted for DROP TABLE.
pub fn drop_own(client: &SessionContext, table: &str) -> Result {
    let schema = client.connection.current_schema();
    defer_pragma::remove(client, table, |key| {
        is_dropped_with_table(&schema, table, key)
    })
}

/// Whether [`drop_own`] removes this key of a table.
pub fn is_dropped_with_table(schema: &Schema, table: &str, key: &ForeignKey) -> bool {
    let parent = schema.get_btree_table(MAIN, &key.parent_table);
    key.parent_table.eq_ignore_ascii_case(table) && key.on_delete != RefAct::Restrict
        || parent.is_none_or(|parent| !leads_to_key(schema, &parent, key))
}

/// Makes the hidden keys visible to the engine again.
pub fn show(client: &SessionContext) -> Result {
    if !HAS_HIDDEN.load(Ordering::Acquire) {
        return Ok(());
    }
    defer_pragma::change(client, |_, key| {
        let name = key.parent_table.strip_prefix(HIDDEN)?;
        Some(ForeignKey {
            parent_table: name.to_owned(),
            ..key.clone()
        })
    })
}

/// Whether a table is the parent or the child of a mismatched key.
pub fn has_mismatch(client: &SessionContext, schema: &Arc<Schema>, table: &str) -> bool {
    let found = mismatches(client, schema);
    let mut found = found.iter();
    found.any(|it| it.parent.eq_ignore_ascii_case(table) || it.child.eq_ignore_ascii_case(table))
}
