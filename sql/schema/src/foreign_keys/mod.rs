//! Foreign key enforcement that the engine lacks or miscounts.

pub mod action_order;
pub mod action_transactions;
pub mod child_index;
pub(crate) mod conflicting_rows;
pub mod defer_pragma;
pub(crate) mod deferred_violations;
pub mod deleted_child;
pub mod hazards;
pub mod ignored_violations;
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
pub mod upsert_keys;

use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use limbo_core::schema::{BTreeTable, Column, ForeignKey, Schema, Table};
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

/// A foreign key whose columns exist. The engine's own resolution fails for a parent column that is named like the rowid.
#[derive(Clone, Debug)]
pub struct ResolvedKey {
    pub child_table: Arc<BTreeTable>,
    pub fk: Arc<ForeignKey>,
    /// The parent columns that the key names, or else the primary key.
    pub parent_cols: Vec<String>,
    pub child_pos: Vec<usize>,
    pub parent_pos: Vec<usize>,
}

impl ResolvedKey {
    fn new(child: &Arc<BTreeTable>, key: &Arc<ForeignKey>, parent: &BTreeTable) -> Option<Self> {
        let positions = |table: &BTreeTable, names: &[String]| -> Option<Vec<usize>> {
            names
                .iter()
                .map(|it| Some(table.get_column(it)?.0))
                .collect()
        };
        let parent_cols = mismatch::columns(parent, key);
        (parent_cols.len() == key.child_columns.len()).then_some(Self {
            child_pos: positions(child, &key.child_columns)?,
            parent_pos: positions(parent, &parent_cols)?,
            child_table: Arc::clone(child),
            fk: Arc::clone(key),
            parent_cols,
        })
    }
}

/// Resolves the keys that refer to a table.
pub fn keys_to(schema: &Schema, parent: &str) -> Vec<ResolvedKey> {
    let Some(parent) = schema.get_btree_table(MAIN, parent) else {
        return Vec::new();
    };
    let mut found = Vec::new();
    for child in schema.tables(MAIN).filter_map(|it| it.btree()) {
        let keys = child.foreign_keys.iter();
        let keys = keys.filter(|it| it.parent_table.eq_ignore_ascii_case(&parent.name));
        found.extend(keys.filter_map(|key| ResolvedKey::new(&child, key, &parent)));
    }
    found
}

/// Resolves the keys of a table, except for [mismatches](mismatch).
fn keys_of(schema: &Schema, child: &str) -> Vec<ResolvedKey> {
    let Some(child) = schema.get_btree_table(MAIN, child) else {
        return Vec::new();
    };
    let keys = child.foreign_keys.iter().filter_map(|key| {
        let parent = schema.get_btree_table(MAIN, &key.parent_table)?;
        ResolvedKey::new(&child, key, &parent)
            .filter(|_| mismatch::leads_to_key(schema, &parent, key))
    });
    keys.collect()
}

/// Resolves the selected keys of a schema, except for [mismatches](mismatch).
fn resolved_keys(
    schema: &Schema,
    is_asked: impl Fn(&BTreeTable, &ForeignKey) -> bool + Copy,
) -> impl Iterator<Item = ResolvedKey> {
    tables(schema)
        .filter(move |child| child.foreign_keys.iter().any(|key| is_asked(child, key)))
        .flat_map(|child| keys_of(schema, &child.name))
        .filter(move |key| is_asked(&key.child_table, &key.fk))
}

/// Whether a column of the child key is generated, so that it cannot be written.
fn is_generated(key: &ResolvedKey) -> bool {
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
