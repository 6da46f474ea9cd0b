//! INSTEAD OF triggers are made, and go with their view, without the engine's help.
//!
//! The engine reads such triggers from a schema, but makes none, and leaves them behind when their view is dropped; stock `sqlite3`
//! cannot open such a file. So the session does what the statement says. For CREATE TRIGGER it adds the row to `sqlite_schema`, with
//! the text that SQLite would keep, and has the engine read the schema again. For DROP VIEW it drops the triggers first. What the
//! triggers do is told in [`instead_of`](super::instead_of_triggers).

use std::num::NonZero;
use std::sync::Arc;

use limbo_core::schema::Schema;
use limbo_core::{Connection, LimboError, NamespaceId, Value};
use turso_parser::ast::{QualifiedName, Stmt, TransactionType, TriggerTime};

use crate::ast::visit::Result;
use crate::ddl;
use crate::dialect::SessionContext;
use crate::parser::schema_text;
use crate::transaction::Nested;

const MAIN: NamespaceId = NamespaceId::ROOT;

/// A change of a view's triggers.
#[derive(Debug, Clone)]
pub(crate) struct ViewTriggers {
    is_temporary: bool,
    change: Change,
}

#[derive(Debug, Clone)]
enum Change {
    Create {
        name: String,
        /// What it is to stand for, as the statement calls it.
        view: String,
        if_not_exists: bool,
        sql: String,
    },
    /// These go, and then the view.
    Drop { view: String, triggers: Vec<String> },
}

/// Takes the statement, if it is one of these, and leaves the engine another, which is never run. `schema` holds the statement's
/// view; `is_temporary` says that it is the temporary schema.
pub(crate) fn take(
    stmt: &mut Stmt,
    sql: &str,
    schema: &Schema,
    is_temporary: bool,
) -> Result<Option<ViewTriggers>> {
    let change = change(stmt, sql, schema, is_temporary)?;
    Ok(change.map(|change| {
        *stmt = nothing();
        ViewTriggers {
            is_temporary,
            change,
        }
    }))
}

fn change(stmt: &Stmt, sql: &str, schema: &Schema, on_temporary: bool) -> Result<Option<Change>> {
    if let Stmt::DropView { view_name, .. } = stmt
        && let Some(view) = schema.get_view(MAIN, view_name.name.as_str())
        && (on_temporary || !is_elsewhere(view_name))
    {
        let triggers = schema.get_triggers_for_table(MAIN, &view.name);
        let triggers: Vec<String> = triggers.map(|trigger| trigger.name.clone()).collect();
        if triggers.is_empty() {
            return Ok(None);
        }
        return Ok(Some(Change::Drop {
            view: view.name.clone(),
            triggers,
        }));
    }
    let Stmt::CreateTrigger {
        temporary,
        if_not_exists,
        trigger_name,
        time: Some(TriggerTime::InsteadOf),
        tbl_name,
        ..
    } = stmt
    else {
        return Ok(None);
    };
    if !on_temporary && (*temporary || is_elsewhere(trigger_name) || is_elsewhere(tbl_name)) {
        return Err(LimboError::ParseError(
            "a temporary INSTEAD OF trigger needs a temporary view".to_owned(),
        ));
    }
    let name = trigger_name.name.as_str();
    let (view, if_not_exists) = (tbl_name.name.as_str().to_owned(), *if_not_exists);
    find(schema, name, &view, if_not_exists)?;
    Ok(Some(Change::Create {
        name: name.to_owned(),
        view,
        if_not_exists,
        sql: schema_text::kept(sql).unwrap_or_else(|| stmt.to_string()),
    }))
}

fn is_elsewhere(name: &QualifiedName) -> bool {
    let namespace = name.namespace.as_ref();
    namespace.is_some_and(|namespace| !namespace.as_str().eq_ignore_ascii_case("main"))
}

/// A statement that has no columns and changes nothing.
pub(crate) fn nothing() -> Stmt {
    Stmt::Begin {
        typ: Some(TransactionType::Deferred),
        name: None,
    }
}

/// The view that a trigger is to stand for, as the schema calls it; none if there is nothing to be made.
fn find(schema: &Schema, name: &str, view: &str, if_not_exists: bool) -> Result<Option<String>> {
    let refuse = |message: String| Err(LimboError::ParseError(message));
    let mut triggers = schema.triggers(MAIN);
    if triggers.any(|trigger| trigger.name.eq_ignore_ascii_case(name)) {
        if if_not_exists {
            return Ok(None);
        }
        return refuse(format!("trigger {name} already exists"));
    }
    match schema.get_view(MAIN, view) {
        Some(view) => Ok(Some(view.name.clone())),
        None if schema.has_table(MAIN, view) => {
            refuse(format!("cannot create INSTEAD OF trigger on table: {view}"))
        }
        None => refuse(format!("no such table: main.{view}")),
    }
}

fn insert(connection: &Arc<Connection>, database: &str, texts: [&str; 3]) -> Result {
    let mut insert = {
        // Clients are kept from this table.
        let _nested = Nested::part(connection);
        connection.prepare(format!(
            "INSERT INTO {database}.sqlite_schema(type, name, tbl_name, rootpage, sql) VALUES ('trigger', ?1, ?2, 0, ?3)",
        ))?
    };
    for (index, text) in (1..).zip(texts) {
        if let Some(index) = NonZero::new(index) {
            insert.bind_at(index, Value::build_text(text.to_owned()))?;
        }
    }
    insert.run_ignore_rows()
}

impl ViewTriggers {
    /// Makes the change, in the transaction that is open.
    pub(crate) fn run(&self, client: &SessionContext) -> Result {
        let connection = &client.connection;
        let temporary = client.temporary.schema().filter(|_| self.is_temporary);
        let schema = temporary.unwrap_or_else(|| connection.current_schema());
        let database = crate::dialect::database_of(&schema);
        match &self.change {
            Change::Create {
                name,
                view,
                if_not_exists,
                sql,
            } => {
                let Some(view) = find(&schema, name, view, *if_not_exists)? else {
                    return Ok(());
                };
                insert(connection, database, [name, &view, sql])?;
                if !self.is_temporary {
                    let version = connection.read_schema_version()?;
                    return connection.write_schema_version(version.wrapping_add(1));
                }
                // A rollback restores the engine's temporary schema only if the engine itself has changed it.
                connection.execute("CREATE TEMP VIEW ferrolite_changed AS SELECT 1")?;
                connection.execute("DROP VIEW temp.ferrolite_changed")?;
                crate::dialect::reload_temporary(client, &[])
            }
            Change::Drop { view, triggers } => {
                drop(schema);
                let triggers = triggers.iter().map(|trigger| ("trigger", trigger));
                for (kind, name) in triggers.chain([("view", view)]) {
                    connection.execute(format!(
                        "DROP {kind} {database}.{}",
                        schema_text::quoted(name)
                    ))?;
                    ddl::remove(connection, kind, name, self.is_temporary)?;
                }
                Ok(())
            }
        }
    }
}
