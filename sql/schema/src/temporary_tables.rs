//! Lookup of the session's temporary tables in `sqlite_temp_schema`.

use std::sync::Arc;

use ferrolite_sql_syntax::ast::visit::Result;
use limbo_core::Connection;
use limbo_core::schema::BTreeTable;
use turso_parser::ast::Name;

use super::schema_rows::{Row, temporary_rows};

/// Returns the definition of the temporary table that a name refers to, if any. `database` is the name's qualifier.
pub(crate) fn temporary_table(
    connection: &Arc<Connection>,
    database: Option<&Name>,
    name: &Name,
) -> Result<Option<String>> {
    let rows = temporary_rows(connection, 0)?;
    Ok(find_table(&rows, database, name).and_then(|row| row.sql.clone()))
}

/// The session's temporary tables.
pub fn temporary_tables(connection: &Arc<Connection>) -> Result<Vec<BTreeTable>> {
    let rows = temporary_rows(connection, 0)?;
    let tables = rows
        .iter()
        .filter(|row| row.kind == "table" && !row.is_virtual_table());
    let dialect = connection.dialect();
    let texts = tables.filter_map(|row| row.sql.as_deref());
    texts.map(|sql| dialect.parse_table_sql(sql, 0)).collect()
}

/// The table among `rows` that a name refers to. A temporary table hides a permanent one.
pub fn find_table<'r>(rows: &'r [Row], database: Option<&Name>, name: &Name) -> Option<&'r Row> {
    let tables = rows.iter().filter(|row| {
        row.kind == "table"
            && row.name.eq_ignore_ascii_case(name.as_str())
            && database.is_none_or(|it| it.as_str().eq_ignore_ascii_case(row.database()))
    });
    tables.max_by_key(|row| row.is_temporary)
}
