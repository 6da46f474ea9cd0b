//! The table-valued functions that every schema has.
//!
//! The engine creates a schema for each database that it opens or reloads, and for a temporary database that a statement merely names. The
//! functions have no state, so all schemas share them, and their definitions are parsed once.

use std::sync::{Arc, OnceLock};

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::Result;
use limbo_core::SqliteDialect;
use limbo_core::schema::{Schema, Table};

type Tables = Vec<(String, Arc<Table>)>;

/// Adds the functions to a new schema.
pub(crate) fn register(schema: &mut Schema) -> Result {
    static TABLES: OnceLock<Tables> = OnceLock::new();

    let tables = match TABLES.get() {
        Some(tables) => tables,
        None => build().map(|tables| TABLES.get_or_init(|| tables))?,
    };
    for (name, table) in tables {
        schema.insert_table(MAIN, name.clone(), Arc::clone(table));
    }
    Ok(())
}

fn build() -> Result<Tables> {
    let mut schema = Schema::with_options(false, &SqliteDialect)?;
    ferrolite_sql_schema::vector_index::top_k::register(&mut schema)?;
    ferrolite_sql_functions::json::each::register(&mut schema)?;
    super::schema_functions::register(&mut schema)?;
    let all = schema.table_names(MAIN).zip(schema.tables(MAIN));
    let functions = all.filter(|(_, table)| table.btree().is_none());
    Ok(functions
        .map(|(name, table)| (name.to_owned(), Arc::clone(table)))
        .collect())
}
