//! `PRAGMA defer_foreign_keys = ON`: a child row may lack its parent until the transaction ends.
//!
//! The engine checks whether each foreign key is DEFERRABLE INITIALLY DEFERRED. While the pragma is on, all keys are
//! therefore marked as deferred in the session's in-memory schema. Other sessions must not see that: a commit may
//! publish the schema, so the keys are first [restored](restore) to their declared state.

use std::sync::Arc;

use limbo_core::NamespaceId;
use limbo_core::schema::{BTreeTable, ForeignKey, Schema, Table};
use turso_parser::ast::RefAct;

use crate::ast::visit::Result;
use crate::context::SessionContext;

const MAIN: NamespaceId = NamespaceId::ROOT;

/// Marks the `decl_order` of a key that the pragma has deferred. The lowest bit then holds the declared state, and the
/// bits above it the original number.
const MARK: usize = 1 << (usize::BITS - 1);

/// Defers all foreign keys in the session's schema, if the pragma is on.
pub(crate) fn install(client: &SessionContext) -> Result {
    let connection = &client.connection;
    if !client.defers_keys() {
        return Ok(());
    }
    if client.deferred.is_replaced_by(&connection.current_schema()) {
        change(client, |_, key| {
            (key.decl_order & MARK == 0).then(|| ForeignKey {
                deferred: true,
                decl_order: MARK | key.decl_order << 1 | usize::from(key.deferred),
                ..key.clone()
            })
        })?;
        client.deferred.is_replaced_by(&connection.current_schema());
    }
    Ok(())
}

/// Restores the declared state of all foreign keys in the session's schema.
pub(crate) fn restore(client: &SessionContext) -> Result {
    client.deferred.forget();
    change(client, |_, key| {
        (key.decl_order & MARK != 0).then(|| ForeignKey {
            deferred: key.decl_order & 1 != 0,
            decl_order: (key.decl_order & !MARK) >> 1,
            ..key.clone()
        })
    })
}

/// Whether a deferred foreign key refers to a table.
pub(crate) fn has_children(schema: &Schema, table: &str) -> bool {
    let tables = schema.tables(MAIN).filter_map(|table| table.btree());
    tables.into_iter().any(|child| {
        let mut keys = child.foreign_keys.iter();
        keys.any(|key| key.deferred && key.parent_table.eq_ignore_ascii_case(table))
    })
}

/// Removes the selected foreign keys of a table from the session's schema.
pub(crate) fn remove(
    client: &SessionContext,
    table: &str,
    is_gone: impl Fn(&ForeignKey) -> bool,
) -> Result {
    let schema = client.connection.current_schema();
    let Some(known) = schema.get_btree_table(MAIN, table) else {
        return Ok(());
    };
    drop(schema);
    if !known.foreign_keys.iter().any(|key| is_gone(key)) {
        return Ok(());
    }
    let mut changed = (*known).clone();
    changed.foreign_keys.retain(|key| !is_gone(key));
    put(client, Arc::new(changed))
}

fn put(client: &SessionContext, table: Arc<BTreeTable>) -> Result {
    client.connection.with_schema_mut(|schema| {
        let mut tables = schema.tables_mut(MAIN);
        if let Some((_, known)) = tables.find(|(_, known)| known.get_name() == table.name) {
            *known = Arc::new(Table::BTree(table));
        }
    })
}

/// Runs `act` while the deferred keys from `table` to other tables are hidden from the engine.
pub(crate) fn without<T>(
    client: &SessionContext,
    table: &str,
    act: impl FnOnce() -> T,
) -> Result<T> {
    let schema = client.connection.current_schema();
    let known = schema.get_btree_table(MAIN, table);
    drop(schema);
    remove(client, table, |key| {
        key.deferred && !key.parent_table.eq_ignore_ascii_case(table)
    })?;
    client.recompile_statements();
    let done = act();
    if let Some(known) = known {
        put(client, known)?;
    }
    client.recompile_statements();
    Ok(done)
}

/// Hides the foreign keys that have no action and whose violations the caller counts itself. For each deleted parent
/// the engine would look for children, with a table scan if there is no index. Returns the original tables.
pub(crate) fn take_counted(
    client: &SessionContext,
    is_counted: impl Fn(&BTreeTable, &ForeignKey) -> bool,
) -> Result<Vec<Arc<BTreeTable>>> {
    let schema = client.connection.current_schema();
    let is_gone = |table: &BTreeTable, key: &ForeignKey| is_passive(key) && is_counted(table, key);
    let tables = schema.tables(MAIN).filter_map(|table| table.btree());
    let concerned = tables.filter(|table| {
        let mut keys = table.foreign_keys.iter();
        keys.any(|key| is_gone(table, key))
    });
    let concerned: Vec<Arc<BTreeTable>> = concerned.collect();
    drop(schema);
    for table in &concerned {
        let mut changed = (**table).clone();
        changed.foreign_keys.retain(|key| !is_gone(table, key));
        put(client, Arc::new(changed))?;
    }
    Ok(concerned)
}

/// Whether a foreign key has no action and does not restrict.
pub(crate) fn is_passive(key: &ForeignKey) -> bool {
    key.on_delete == RefAct::NoAction && key.on_update == RefAct::NoAction
}

/// Restores these tables in the session's schema.
pub(crate) fn put_back(client: &SessionContext, tables: Vec<Arc<BTreeTable>>) -> Result {
    tables.into_iter().try_for_each(|table| put(client, table))
}

/// Replaces each foreign key for which `another` returns a replacement.
pub(crate) fn change(
    client: &SessionContext,
    another: impl Fn(&BTreeTable, &ForeignKey) -> Option<ForeignKey>,
) -> Result {
    let concerned = |schema: &Schema| {
        let mut tables = schema.tables(MAIN).filter_map(|table| table.btree());
        tables.any(|table| {
            let mut keys = table.foreign_keys.iter();
            keys.any(|key| another(&table, key).is_some())
        })
    };
    if !concerned(&client.connection.current_schema()) {
        return Ok(());
    }
    client.connection.with_schema_mut(|schema| {
        for (_, table) in schema.tables_mut(MAIN) {
            let Table::BTree(known) = &**table else {
                continue;
            };
            if known.foreign_keys.is_empty() {
                continue;
            }
            let mut changed = (**known).clone();
            for key in &mut changed.foreign_keys {
                if let Some(other) = another(known, key) {
                    *key = Arc::new(other);
                }
            }
            *table = Arc::new(Table::BTree(Arc::new(changed)));
        }
    })
}
