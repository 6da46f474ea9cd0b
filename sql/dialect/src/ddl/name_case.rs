//! Restoring the case of names in a schema in which an earlier release has stored them in lower case.

use std::collections::HashMap;
use std::sync::Arc;

use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_schema::schema_rows::{Row, begun, nested, put, reload_schema, rows, text_value};
use ferrolite_sql_syntax::parser::schema_text;
use limbo_core::Connection;

use super::{Result, automatic_name};

/// Returns whether a name in the schema differs in case from the name in its definition.
pub fn are_lowercase(connection: &Arc<Connection>) -> Result<bool> {
    let rows = rows(connection, 0)?;
    Ok(rows.iter().any(|row| written(row).is_some()))
}

/// Gives every object its name as written in its definition.
pub fn restore_case(connection: &Arc<Connection>) -> std::result::Result<(), Error> {
    begun(connection, "BEGIN IMMEDIATE", || {
        let rows = rows(connection, 0)?;
        let tables = rows.iter();
        let tables = tables.filter(|row| matches!(row.kind.as_str(), "table" | "view"));
        let tables: HashMap<&str, String> = tables
            .filter_map(|row| Some((row.name.as_str(), written(row)?)))
            .collect();
        for row in &rows {
            let mut wanted = row.clone();
            if let Some(table) = tables.get(row.table.as_str()) {
                wanted.table.clone_from(table);
            }
            wanted.name = written(row).unwrap_or_else(|| automatic_name(&row.name, &wanted.table));
            put(connection, row, &wanted)?;
        }
        if rows.iter().any(|row| row.name == "sqlite_sequence") {
            let rename = "UPDATE sqlite_sequence SET name = ?1 WHERE name = ?2";
            for (small, name) in &tables {
                nested(connection, rename, &[text_value(name), text_value(small)])?;
            }
        }
        Ok(reload_schema(connection)?)
    })
}

/// Returns the name in a row's definition, if it differs in case from the row's name.
fn written(row: &Row) -> Option<String> {
    let name = schema_text::name(row.sql.as_deref()?)?;
    (name != row.name && name.eq_ignore_ascii_case(&row.name)).then_some(name)
}
