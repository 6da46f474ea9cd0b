//! Hazards of removing a parent key: keeps the engine away from [partial indexes](partial_indexes), which it
//! handles incorrectly.

use std::sync::Arc;

use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::{Column, ForeignKey, Schema};
use turso_parser::ast::{AlterTable, AlterTableBody, RefAct, Stmt};

use super::partial_indexes::{self, Misleading};
use super::replace_reinsert::{self, Reached};
use crate::schema_rows;

fn hazards(client: &SessionContext, schema: &Arc<Schema>) -> Arc<Vec<Misleading>> {
    client.hazards.get(schema, partial_indexes::find)
}

fn note_triggers(client: &SessionContext, stmt: &Stmt) {
    match stmt {
        Stmt::CreateTrigger {
            temporary,
            trigger_name,
            tbl_name,
            ..
        } if *temporary
            || trigger_name.namespace.is_some()
            || schema_rows::has_temporary_schema(&client.connection) =>
        {
            client
                .triggered
                .lock()
                .insert(tbl_name.name.as_str().to_ascii_lowercase());
        }
        Stmt::AlterTable(AlterTable {
            name,
            body: AlterTableBody::RenameTo(new),
        }) => {
            let mut triggered = client.triggered.lock();
            if triggered.contains(&name.name.as_str().to_ascii_lowercase()) {
                triggered.insert(new.as_str().to_ascii_lowercase());
            }
        }
        _ => {}
    }
}

/// Runs before each statement of a client is compiled.
pub fn prepare(client: &SessionContext, stmt: &Stmt) -> Result {
    note_triggers(client, stmt);
    let schema = client.connection.current_schema();
    let indexes = &*hazards(client, &schema);
    if indexes.is_empty() {
        return Ok(());
    }
    let reached = match client.connection.foreign_keys_enabled() {
        true => replace_reinsert::reached(&schema, stmt),
        false => Vec::new(),
    };
    drop(schema);
    let is_unknown = reached
        .iter()
        .any(|it| client.triggered.lock().contains(&it.table));
    partial_indexes::arrange(client, indexes, |index| {
        is_unknown || index.parents.iter().any(|it| it.loses_keys(&reached))
    })
}

/// Runs before a table is dropped, which deletes its rows.
pub(crate) fn before_drop(client: &SessionContext) -> Result {
    let schema = client.connection.current_schema();
    let indexes = &*hazards(client, &schema);
    drop(schema);
    partial_indexes::arrange(client, indexes, |_| true)
}

/// The parent table of a foreign key.
pub(super) struct Parent {
    name: String,
    /// An UPDATE that assigns no unique column may still change a key: a column is generated, or set to NULL by a foreign key.
    changes_indirectly: bool,
}

impl Parent {
    pub(super) fn of(key: &ForeignKey, schema: &Schema) -> Self {
        let table = schema.get_btree_table(key.parent_namespace, &key.parent_table);
        Self {
            name: key.parent_table.clone(),
            changes_indirectly: table.is_some_and(|table| {
                let mut keys = table.foreign_keys.iter();
                table.columns().iter().any(Column::is_generated)
                    || keys.any(|key| [key.on_delete, key.on_update].contains(&RefAct::SetNull))
            }),
        }
    }

    fn loses_keys(&self, reached: &[Reached]) -> bool {
        let mut own = reached
            .iter()
            .filter(|it| it.table.eq_ignore_ascii_case(&self.name));
        own.any(|it| it.removes_keys || it.updates && self.changes_indirectly)
    }
}
