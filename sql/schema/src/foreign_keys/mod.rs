//! Foreign key enforcement that the engine lacks or miscounts.

pub mod action_order;
pub mod action_transactions;
pub mod child_index;
pub(crate) mod conflicting_rows;
pub mod defer_pragma;
pub(crate) mod deferred_violations;
pub mod deleted_child;
pub mod hazards;
pub mod mismatch;
pub mod orphan_queries;
mod own_old_key;
pub mod parent_affinity;
pub mod parent_keys;
pub mod partial_indexes;
pub mod quoted_names;
pub mod refused_actions;
pub(crate) mod replace_orphans;
pub mod replace_reinsert;
pub mod restrict_code;
pub mod returning;
pub mod returning_before_actions;
pub mod self_referencing;
mod trigger_text;

use ferrolite_sql_runtime::MAIN;
use limbo_core::schema::{BTreeTable, Column, ForeignKey, ResolvedFkRef, Schema, Table};
use turso_parser::ast::RefAct;

fn tables(schema: &Schema) -> impl Iterator<Item = &BTreeTable> {
    schema.tables(MAIN).filter_map(|table| match &**table {
        Table::BTree(table) => Some(&**table),
        _ => None,
    })
}

/// Returns each foreign key of a schema with its child table.
pub fn all_keys(schema: &Schema) -> impl Iterator<Item = (&BTreeTable, &ForeignKey)> {
    tables(schema).flat_map(|child| child.foreign_keys.iter().map(move |key| (child, &**key)))
}

/// Resolves the selected keys of a schema. The engine rejects those that do not resolve.
fn resolved_keys(
    schema: &Schema,
    is_asked: impl Fn(&BTreeTable, &ForeignKey) -> bool + Copy,
) -> impl Iterator<Item = ResolvedFkRef> {
    tables(schema)
        .filter(move |child| child.foreign_keys.iter().any(|key| is_asked(child, key)))
        .flat_map(|child| schema.resolved_fks_for_child(MAIN, &child.name, None))
        .flatten()
        .filter(move |key| is_asked(&key.child_table, &key.fk))
}

/// Whether a column of the child key is generated, so that it cannot be written.
fn is_generated(key: &ResolvedFkRef) -> bool {
    let column = |nth: &usize| key.child_table.columns().get(*nth);
    key.child_pos
        .iter()
        .filter_map(column)
        .any(Column::is_generated)
}

/// Whether an action changes the children.
fn acts(action: RefAct) -> bool {
    !matches!(action, RefAct::NoAction | RefAct::Restrict)
}
