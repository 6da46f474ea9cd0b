//! Detection of views and triggers that use virtual table features of a table that has become an ordinary one.
//!
//! ```sql
//! CREATE VIEW found AS SELECT * FROM docs WHERE docs MATCH 'word'
//! CREATE TRIGGER gone AFTER DELETE ON t BEGIN INSERT INTO docs(docs, rowid) VALUES ('delete', old.id); END
//! ```
//!
//! They would otherwise fail only when a client reads the view or changes the table, long after the import.

use ferrolite_pager::validate::SchemaEntry;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_text::literal;
use limbo_core::Connection;

use super::Stop;
use crate::import_check::{plain, unsupported};
use crate::session::Session;

/// Refuses the first of these views and triggers that the engine cannot compile.
pub(super) fn check(users: &[SchemaEntry], session: &Session) -> Result<(), Stop> {
    session.connection().set_foreign_keys_enabled(false);
    for user in users {
        for sql in statements(user, session.connection()) {
            if let Err(error) = session.prepare(&sql) {
                return Err(Stop::Unsupported(unsupported(user, plain(error))));
            }
        }
    }
    Ok(())
}

/// Returns statements that make the engine compile a view or a trigger.
fn statements(user: &SchemaEntry, connection: &Connection) -> Vec<String> {
    if user.kind == "view" {
        return vec![format!("SELECT * FROM {}", literal::identifier(&user.name))];
    }
    let schema = connection.current_schema();
    let table = schema.get_btree_table(MAIN, &user.table.to_ascii_lowercase());
    let Some(table) = table else {
        return Vec::new();
    };
    let columns = table.columns().iter();
    let columns = columns.filter(|column| !column.is_generated());
    let set: Vec<String> = columns
        .filter_map(|column| column.name.as_deref().map(literal::identifier))
        .map(|column| format!("{column} = {column}"))
        .collect();
    let name = literal::identifier(&user.table);
    vec![
        format!("INSERT INTO {name} DEFAULT VALUES"),
        format!("UPDATE {name} SET {}", set.join(", ")),
        format!("DELETE FROM {name}"),
    ]
}
