//! Parent keys that the engine does not resolve as SQLite does.
//!
//! ```sql
//! CREATE TABLE shelf(room, place, UNIQUE (room, place));
//! CREATE TABLE book(p, r, FOREIGN KEY (p, r) REFERENCES shelf(place, room));
//!                         FOREIGN KEY (r, p) REFERENCES shelf(room, place)
//! ```
//!
//! The engine needs the columns in the order of the parent's index. A key that it cannot resolve at all blocks every write
//! to the parent, whereas SQLite rejects only those that must look for children.
//!
//! Such keys are replaced in the engine's in-memory schema. The replacement records the declared form in its
//! constraint name, which no message shows.

use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use limbo_core::schema::{BTreeTable, ForeignKey, Index, Schema};
use turso_parser::ast::RefAct;

use super::mismatch;

/// Precedes each field of the recorded form. No name contains it.
const SEPARATOR: &str = "\0";

const ACTIONS: [RefAct; 5] = [
    RefAct::NoAction,
    RefAct::Restrict,
    RefAct::Cascade,
    RefAct::SetNull,
    RefAct::SetDefault,
];

/// Puts the columns of each key in the order of the parent's index.
pub fn reorder(table: &mut Arc<BTreeTable>, schema: &Schema) {
    replace(table, schema, |key, parent| {
        if key.parent_columns.len() < 2 || key.parent_columns.len() != key.child_columns.len() {
            return None;
        }
        let indexes = schema.get_indices(MAIN, &parent.name);
        let orders = indexes.filter_map(|index| order_in(index, key, parent));
        // The declared order is the least, so it is preferred.
        let order = orders.min().filter(|order| !order.is_sorted())?;
        let sorted = |names: &[String]| {
            let names = order.iter().filter_map(|nth| names.get(*nth).cloned());
            names.collect()
        };
        Some(ForeignKey {
            child_columns: sorted(&key.child_columns),
            parent_columns: sorted(&key.parent_columns),
            ..key.clone()
        })
    });
}

/// Returns the position in a key of each column of an index, if the index enforces that key.
fn order_in(index: &Index, key: &ForeignKey, parent: &BTreeTable) -> Option<Vec<usize>> {
    if !mismatch::enforces(index, parent, &key.parent_columns) {
        return None;
    }
    let mut order = Vec::new();
    for column in &index.columns {
        let mut names = key.parent_columns.iter().enumerate();
        let (nth, _) = names
            .find(|(nth, name)| name.eq_ignore_ascii_case(&column.name) && !order.contains(nth))?;
        order.push(nth);
    }
    Some(order)
}

/// Replaces each key that the engine would reject by one that it resolves.
pub fn make_resolvable(table: &mut Arc<BTreeTable>, schema: &Schema) {
    replace(table, schema, |key, parent| {
        let columns = mismatch::columns(parent, key);
        let exist = columns.len() == key.child_columns.len()
            && columns.iter().all(|it| parent.get_column(it).is_some());
        placeholder(key, parent).filter(|_| !exist)
    });
}

/// Returns a key without actions that repeats one parent column. No index enforces it, so it is a [`mismatch`].
fn placeholder(key: &ForeignKey, parent: &BTreeTable) -> Option<ForeignKey> {
    let name = parent.columns().first()?.name.as_ref()?;
    let children = key.child_columns.iter().chain(key.child_columns.first());
    Some(ForeignKey {
        parent_columns: children.clone().map(|_| name.clone()).collect(),
        child_columns: children.cloned().collect(),
        on_delete: RefAct::NoAction,
        on_update: RefAct::NoAction,
        ..key.clone()
    })
}

/// Replaces each key for which `another` returns a replacement. It receives the key and its parent table.
pub(super) fn replace(
    table: &mut Arc<BTreeTable>,
    schema: &Schema,
    another: impl Fn(&ForeignKey, &BTreeTable) -> Option<ForeignKey>,
) {
    change(table, |key| {
        let parent = schema.get_btree_table(MAIN, &key.parent_table)?;
        let other = another(key, &parent)?;
        let record = record(declared(key).as_ref().unwrap_or(key), &other);
        Some(ForeignKey {
            constraint_name: Some(record),
            ..other
        })
    });
}

fn change(table: &mut Arc<BTreeTable>, another: impl Fn(&ForeignKey) -> Option<ForeignKey>) {
    for nth in 0..table.foreign_keys.len() {
        if let Some(other) = table.foreign_keys.get(nth).and_then(|key| another(key))
            && let Some(key) = Arc::make_mut(table).foreign_keys.get_mut(nth)
        {
            *key = Arc::new(other);
        }
    }
}

/// Encodes the declared form of a key. An action that the replacement keeps is left empty.
fn record(key: &ForeignKey, replacement: &ForeignKey) -> String {
    let action = |own: RefAct, other: RefAct| {
        let number = ACTIONS.iter().position(|it| *it == own && own != other);
        number.map(|it| it.to_string()).unwrap_or_default()
    };
    let head = [
        String::new(),
        key.constraint_name.clone().unwrap_or_default(),
        action(key.on_delete, replacement.on_delete),
        action(key.on_update, replacement.on_update),
        key.child_columns.len().to_string(),
    ];
    let fields = [&head[..], &key.child_columns, &key.parent_columns];
    fields.concat().join(SEPARATOR)
}

/// Returns the declared form of a key, if the key is a replacement.
pub(crate) fn declared(key: &ForeignKey) -> Option<ForeignKey> {
    let record = key.constraint_name.as_deref()?.strip_prefix(SEPARATOR)?;
    let fields: Vec<&str> = record.split(SEPARATOR).collect();
    let [name, on_delete, on_update, count, columns @ ..] = fields.as_slice() else {
        return None;
    };
    let action = |field: &str| ACTIONS.get(field.parse::<usize>().ok()?).copied();
    let (children, parents) = columns.split_at_checked(count.parse().ok()?)?;
    let owned = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    Some(ForeignKey {
        constraint_name: (!name.is_empty()).then(|| (*name).to_owned()),
        child_columns: owned(children),
        parent_columns: owned(parents),
        on_delete: action(on_delete).unwrap_or(key.on_delete),
        on_update: action(on_update).unwrap_or(key.on_update),
        ..key.clone()
    })
}

/// Returns the declared ON DELETE and ON UPDATE actions of a key.
pub fn declared_actions(key: &ForeignKey) -> (RefAct, RefAct) {
    let declared = declared(key);
    let key = declared.as_ref().unwrap_or(key);
    (key.on_delete, key.on_update)
}

/// Restores the declared form of a table's keys.
pub fn restore(table: &mut Arc<BTreeTable>) {
    change(table, declared);
}
