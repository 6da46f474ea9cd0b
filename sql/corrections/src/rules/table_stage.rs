//! The stage that corrects the engine's in-memory description of a table.
//!
//! The corrections depend on other tables, so they are recomputed from the declared form after each schema change. They
//! apply only to tables with foreign keys or generated columns.

use std::sync::Arc;

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::rule::{self, Snapshot, Stage, Trace};
use ferrolite_sql_schema::foreign_keys::parent_keys;
use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::schema::{BTreeTable, Schema, Table};

use crate::rules::tables::TABLES;
use crate::workarounds::generated_columns::not_null;

/// A table and the schema that holds it.
pub struct Described<'a> {
    pub table: Arc<BTreeTable>,
    pub(crate) schema: &'a Schema,
}

impl Stage for Described<'static> {
    type Input<'a> = Described<'a>;

    fn snapshot(input: &Described<'_>) -> Snapshot {
        Snapshot::of((&input.table.foreign_keys, &input.table.check_constraints))
    }
}

/// Returns the tables that lack a correction or have an outdated one, in their corrected form.
pub fn corrected(schema: &Schema, trace: Option<&Trace>) -> Result<Vec<Arc<BTreeTable>>> {
    let mut changed = Vec::new();
    for kept in schema.tables(MAIN) {
        let Table::BTree(kept) = &**kept else {
            continue;
        };
        if kept.foreign_keys.is_empty() && !kept.has_virtual_columns {
            continue;
        }
        let table = as_declared(kept);
        let mut described = Described { table, schema };
        rule::run(TABLES, &mut described, trace)?;
        changed.extend(Some(described.table).filter(|table| !is_same(table, kept)));
    }
    Ok(changed)
}

fn as_declared(kept: &Arc<BTreeTable>) -> Arc<BTreeTable> {
    let mut table = Arc::clone(kept);
    parent_keys::restore(&mut table);
    not_null::restore(&mut table);
    table
}

fn is_same(one: &BTreeTable, other: &BTreeTable) -> bool {
    let mut keys = one.foreign_keys.iter().zip(&other.foreign_keys);
    one.check_constraints.len() == other.check_constraints.len()
        && keys.all(|(one, other)| {
            (&one.parent_columns, one.on_delete, one.on_update)
                == (&other.parent_columns, other.on_delete, other.on_update)
        })
}
