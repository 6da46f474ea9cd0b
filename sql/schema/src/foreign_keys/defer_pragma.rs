//! `PRAGMA defer_foreign_keys = ON`: a child row may lack its parent until the transaction ends.
//!
//! The engine checks whether each foreign key is DEFERRABLE INITIALLY DEFERRED. While the pragma is on, all keys are
//! therefore marked as deferred in the session's in-memory schema, and RESTRICT becomes NO ACTION. Other sessions must
//! not see that: a commit may publish the schema, so the keys are first [restored](restore) to their declared state.

use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::context::settings::DEFER_FOREIGN_KEYS;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::Connection;
use limbo_core::schema::{BTreeTable, ForeignKey, Schema, Table};
use turso_parser::ast::RefAct;

use super::all_keys;

/// The value of the setting while the session retries a statement with deferred keys. RESTRICT then remains in force.
pub const FOR_RETRY: i64 = 2;

/// Marks the `decl_order` of a key that the pragma has deferred. The lowest bits then hold the declared state, and the
/// bits above them the original number.
const MARK: usize = 1 << (usize::BITS - 1);
const DEFERRED: usize = 1;
const RESTRICTS_DELETE: usize = 2;
const RESTRICTS_UPDATE: usize = 4;
const STATE_BITS: u32 = 3;

/// Defers all foreign keys in the session's schema, if the pragma is on.
pub fn install(client: &SessionContext) -> Result {
    let connection = &client.connection;
    if !client.defers_keys() {
        return Ok(());
    }
    if client.deferred.is_replaced_by(&connection.current_schema()) {
        let lifts_restrict = lifts_restrict(client);
        change(client, |_, key| {
            (key.decl_order & MARK == 0).then(|| marked(key, lifts_restrict))
        })?;
        client.deferred.is_replaced_by(&connection.current_schema());
    }
    Ok(())
}

/// Restores the keys if the pragma is off. ROLLBACK TO may have brought back a schema from the time when it was on.
pub fn uninstall(client: &SessionContext) -> Result {
    let schema = || client.connection.current_schema();
    if !client.is_on(DEFER_FOREIGN_KEYS) && client.deferred.is_replaced_by(&schema()) {
        restore(client)?;
        client.deferred.is_replaced_by(&schema());
    }
    Ok(())
}

/// Whether RESTRICT currently acts as NO ACTION.
pub fn lifts_restrict(client: &SessionContext) -> bool {
    client.defers_keys() && client.settings().get(DEFER_FOREIGN_KEYS) != FOR_RETRY
}

/// Returns a key as the pragma makes it behave.
pub fn deferred(key: &ForeignKey, lifts_restrict: bool) -> ForeignKey {
    let lifted = |action| match action {
        RefAct::Restrict if lifts_restrict => RefAct::NoAction,
        other => other,
    };
    ForeignKey {
        deferred: true,
        on_delete: lifted(key.on_delete),
        on_update: lifted(key.on_update),
        ..key.clone()
    }
}

fn marked(key: &ForeignKey, lifts_restrict: bool) -> ForeignKey {
    let bit = |is_set: bool, bit: usize| if is_set { bit } else { 0 };
    let state = bit(key.deferred, DEFERRED)
        | bit(key.on_delete == RefAct::Restrict, RESTRICTS_DELETE)
        | bit(key.on_update == RefAct::Restrict, RESTRICTS_UPDATE);
    ForeignKey {
        decl_order: MARK | key.decl_order << STATE_BITS | state,
        ..deferred(key, lifts_restrict)
    }
}

/// Restores the declared state of all foreign keys in the session's schema.
pub fn restore(client: &SessionContext) -> Result {
    client.deferred.forget();
    change(client, |_, key| {
        let has = |bit: usize| key.decl_order & bit != 0;
        let action = |bit, action| if has(bit) { RefAct::Restrict } else { action };
        has(MARK).then(|| ForeignKey {
            deferred: has(DEFERRED),
            on_delete: action(RESTRICTS_DELETE, key.on_delete),
            on_update: action(RESTRICTS_UPDATE, key.on_update),
            decl_order: (key.decl_order & !MARK) >> STATE_BITS,
            ..key.clone()
        })
    })
}

/// Whether a deferred foreign key refers to a table.
pub fn has_children(schema: &Schema, table: &str) -> bool {
    all_keys(schema).any(|(_, key)| key.deferred && key.parent_table.eq_ignore_ascii_case(table))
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
    put(&client.connection, Arc::new(changed))
}

fn put(connection: &Arc<Connection>, table: Arc<BTreeTable>) -> Result {
    connection.with_schema_mut(|schema| {
        if let Some(known) = schema.table_mut(MAIN, &table.name) {
            *known = Arc::new(Table::BTree(table));
        }
    })
}

/// Hides the foreign keys that have no action and whose violations the caller counts itself. For each deleted parent
/// the engine would look for children, with a table scan if there is no index. Returns the original tables.
pub fn take_counted(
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
        put(&client.connection, Arc::new(changed))?;
    }
    Ok(concerned)
}

/// Whether a foreign key has no action and does not restrict.
pub fn is_passive(key: &ForeignKey) -> bool {
    super::parent_keys::declared_actions(key) == (RefAct::NoAction, RefAct::NoAction)
}

/// Puts these tables in place of their namesakes in a connection's schema.
pub fn put_back(connection: &Arc<Connection>, tables: Vec<Arc<BTreeTable>>) -> Result {
    tables
        .into_iter()
        .try_for_each(|table| put(connection, table))
}

/// Replaces each foreign key for which `another` returns a replacement.
pub(crate) fn change(
    client: &SessionContext,
    another: impl Fn(&BTreeTable, &ForeignKey) -> Option<ForeignKey>,
) -> Result {
    let concerned = |schema: &Schema| all_keys(schema).any(|(it, key)| another(it, key).is_some());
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
