//! Loading of [virtual tables](ferrolite_sql_runtime::virtual_tables).
//!
//! The engine reloads a schema with a query, which it parses with the dialect. That query is replaced by one that
//! connects each virtual table and returns a [reference](module::reference) as its text. Every schema that a session
//! can see therefore has the real tables, whichever connection has loaded it.

use std::sync::Arc;

use ferrolite_search::Definition;
use ferrolite_sql_bytecode::native;
use ferrolite_sql_runtime::engine::reader;
use ferrolite_sql_runtime::transaction::Nested;
use ferrolite_sql_runtime::virtual_tables::{Hosted, State, module};
use limbo_core::schema::Schema;
use limbo_core::{Connection, Func, Value};

use super::{Dialect, Result};
use crate::ddl::new_objects;

pub(crate) const CONNECT: &str = "ferrolite_connect";

/// Returns the replacement for the engine's query of the schema table, or `None` for any other text.
pub(crate) fn schema_query(sql: &str) -> Option<String> {
    (sql == "SELECT * FROM sqlite_schema").then(|| {
        format!(
            "SELECT type, name, tbl_name, rootpage, \
             CASE WHEN rootpage = 0 AND type = 'table' THEN {CONNECT}(sql, name) ELSE sql END FROM sqlite_schema"
        )
    })
}

/// Reloads the schema of a database that has just been opened, if it has placeholders. Returns whether it had any.
pub(crate) fn replace_placeholders(connection: &Arc<Connection>) -> Result<bool> {
    let has_placeholders = module::is_used(&connection.current_schema());
    if has_placeholders {
        let _reader = reader::enter(connection);
        connection.force_reparse_schema_without_publish()?;
    }
    Ok(has_placeholders)
}

/// Returns the function [`CONNECT`]. It changes no schema, so a client may call it too.
pub(crate) fn connect_function() -> Result<Func> {
    native::function(CONNECT, |connection, arguments| {
        let sql = arguments.first().map_or(&Value::Null, |it| it.get_value());
        let Some(mut definition) = sql.to_text().and_then(|it| Definition::parse("main", it))
        else {
            return Ok(sql.clone());
        };
        "main".clone_into(&mut definition.schema);
        // The text may have the name in lower case.
        if let Some(name) = arguments.get(1).and_then(|it| it.get_value().to_text()) {
            name.clone_into(&mut definition.name);
        }
        let stored = std::cell::OnceCell::new();
        let hosted = Hosted::connect(definition, &|name| {
            let schema = stored.get_or_init(|| stored_tables(connection));
            module::column_names(schema.as_ref().ok()?, name)
        });
        // An interrupt must not leave an unusable table in the schema.
        stored.into_inner().transpose()?;
        let text = module::reference(&hosted);
        let state = State::of(connection)?;
        if let Some(collected) = &mut *state.collected.lock() {
            collected.push(Arc::clone(&hosted));
        }
        *state.loading.lock() = Some(hosted);
        Ok(Value::build_text(text))
    })
}

/// Reads the tables and views. The connection's own schema is empty while the engine reloads it.
fn stored_tables(connection: &Arc<Connection>) -> Result<Schema> {
    let mut schema = Schema::with_options(false, &Dialect)?;
    if let Some(_nested) = Nested::query(connection) {
        let query =
            "SELECT * FROM main.sqlite_schema WHERE type IN ('table', 'view') ORDER BY type, rowid";
        let rows =
            ferrolite_sql_runtime::transaction::part(connection, query)?.run_collect_rows()?;
        new_objects::add_rows(&mut schema, &rows, |_, _, _| Ok(()))?;
    }
    Ok(schema)
}
