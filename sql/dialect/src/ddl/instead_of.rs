//! Execution of [DDL for INSTEAD OF triggers](ferrolite_sql_corrections::compat::instead_of_ddl).

use std::sync::Arc;

use ferrolite_sql_corrections::compat::instead_of_ddl::{Change, ViewTriggers, is_new};
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::transaction::Nested;
use ferrolite_sql_schema::schema_rows::{self, bound, database, text_value};
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_text::literal;
use limbo_core::Connection;

fn insert(connection: &Arc<Connection>, database: &str, texts: [&str; 3]) -> Result {
    let sql = format!(
        "INSERT INTO {database}.sqlite_schema(type, name, tbl_name, rootpage, sql) VALUES ('trigger', ?1, ?2, 0, ?3)"
    );
    // Only a nested statement may write to this table.
    let nested = Nested::part(connection);
    let mut insert = bound(connection, &sql, &texts.map(text_value))?;
    drop(nested);
    insert.run_ignore_rows()
}

/// Applies the change in the open transaction.
pub fn run(definition: &ViewTriggers, client: &SessionContext) -> Result {
    let connection = &client.connection;
    match &definition.change {
        Change::Create {
            name,
            view,
            on_temporary,
            if_not_exists,
            sql,
        } => {
            let (main, temporary) = (connection.current_schema(), client.temporary.schema());
            let schema = temporary
                .as_deref()
                .filter(|_| *on_temporary)
                .unwrap_or(&main);
            let owner = match definition.is_temporary {
                true => temporary.as_deref(),
                false => Some(schema),
            };
            if !is_new(owner, schema, name, view, *if_not_exists)? {
                return Ok(());
            }
            if definition.is_temporary {
                schema_rows::begin_temporary_change(connection)?;
            }
            insert(
                connection,
                database(definition.is_temporary),
                [name, view, sql],
            )?;
            if !definition.is_temporary {
                let version = connection.read_schema_version()?;
                return connection.write_schema_version(version.wrapping_add(1));
            }
            crate::reload_temporary(client, &[])
        }
        Change::Drop { view, triggers } => {
            let triggers = triggers
                .iter()
                .map(|(name, is_temporary)| ("trigger", name, *is_temporary));
            for (kind, name, is_temporary) in
                triggers.chain([("view", view, definition.is_temporary)])
            {
                connection.execute(format!(
                    "DROP {kind} {}.{}",
                    database(is_temporary),
                    literal::identifier(name)
                ))?;
                schema_rows::remove(connection, kind, name, is_temporary)?;
            }
            Ok(())
        }
    }
}
