//! Makes the engine's schema follow edited rows of `sqlite_schema`.
//!
//! The engine can only parse all rows again, which takes time quadratic in the number of indexes. A table and its
//! indexes depend on no other row, so the tables that keep their rows are kept. Views and triggers are always loaded again.

use std::collections::BTreeSet;
use std::sync::Arc;

use ferrolite_sql_bytecode::recognition::Recognition;
use ferrolite_sql_bytecode::{Cookie, Insn, programs};
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::transaction::Nested;
use ferrolite_sql_schema::schema_rows;
use ferrolite_sql_text::literal;
use limbo_core::schema::Schema;
use limbo_core::{Connection, Value};

use super::{Result, new_objects};

/// With more tables, finding their rows takes about as long as loading all.
const MAX_TABLES: usize = 32;

/// Loads the whole main schema.
pub(super) fn everything(connection: &Arc<Connection>) -> Result {
    schema_rows::reload_schema(connection)?;
    let views = schema_rows::rows(connection, 0)?.into_iter();
    let views = views.filter(|row| row.kind == "view");
    let texts = views.filter_map(|row| Some((row.name, row.sql?)));
    crate::remember_views(connection, texts)
}

/// Loads the main schema, in which only these tables, views and triggers have changed. A renamed table is listed under both names.
pub(super) fn tables(client: &SessionContext, names: &BTreeSet<&str>) -> Result {
    let connection = &client.connection;
    let is_stored = |name: &&str| {
        let table = connection.current_schema().get_table(MAIN, name);
        table.is_none_or(|it| it.btree().is_some())
    };
    if names.len() > MAX_TABLES || !names.iter().all(is_stored) {
        return everything(connection);
    }
    let list: Vec<String> = names.iter().map(|name| literal::text(name)).collect();
    let query = format!(
        "SELECT type, name, tbl_name, rootpage, sql FROM main.sqlite_schema \
         WHERE type = 'view' OR type = 'trigger' OR tbl_name COLLATE NOCASE IN ({})",
        list.join(",")
    );
    let rows = connection.prepare(query)?.run_collect_rows()?;
    client.clear_schema_caches();
    // The engine tolerates more in a view that precedes its tables, and its errors take precedence.
    if connection
        .with_schema_mut(|it| replace(it, names, &rows))?
        .is_err()
    {
        return everything(connection);
    }
    advance_version(connection)?;
    let views = rows.iter().filter_map(|row| {
        let text = |column: usize| Some(row.get(column)?.to_text()?.to_owned());
        (text(0)? == "view").then_some((text(1)?, text(4)?))
    });
    crate::remember_views(connection, views)
}

fn replace(schema: &mut Schema, tables: &BTreeSet<&str>, rows: &[Vec<Value>]) -> Result {
    for name in tables.iter().map(|name| name.to_ascii_lowercase()) {
        schema.take_table(MAIN, &name);
        schema.take_indices(MAIN, &name);
    }
    let views = schema.views(MAIN).map(|(name, _)| name.to_owned());
    for view in views.collect::<Vec<_>>() {
        schema.remove_view(MAIN, &view)?;
    }
    let owners = schema
        .triggers(MAIN)
        .map(|it| it.table_name.to_ascii_lowercase());
    for owner in owners.collect::<Vec<_>>() {
        schema.take_triggers(MAIN, &owner);
    }
    new_objects::add_rows(schema, rows, |_, _, error| Err(error))
}

/// Marks the schema as changed. The engine ignores `PRAGMA schema_version`, so another PRAGMA is made to set it.
fn advance_version(connection: &Arc<Connection>) -> Result {
    let version = connection.read_schema_version()?.wrapping_add(1);
    let _nested = Nested::part(connection);
    let pragma = connection.prepare("PRAGMA main.user_version = 0")?;
    let mut pragma = crate::edited(pragma, |program| {
        let mut is_recognized = false;
        for instruction in programs::instructions_mut(program) {
            if let Insn::SetCookie { cookie, value, .. } = instruction {
                (*cookie, *value) = (Cookie::SchemaVersion, version.cast_signed());
                is_recognized = true;
            }
        }
        Recognition::complete_if(is_recognized).require(&"ALTER TABLE")
    })?;
    pragma.run_ignore_rows()
}
