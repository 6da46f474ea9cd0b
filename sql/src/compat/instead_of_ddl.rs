//! DDL for INSTEAD OF triggers: the session creates them, and drops them with their view.
//!
//! The engine reads such triggers from a schema, but cannot create them, and leaves them behind when their view is
//! dropped; stock `sqlite3` cannot open such a file. For CREATE TRIGGER the session therefore adds the row to
//! `sqlite_schema`, with the text that SQLite would store, and makes the engine reload the schema. For DROP VIEW it
//! drops the triggers first. [`instead_of_triggers`](super::instead_of_triggers) describes how the triggers run.

use limbo_core::schema::Schema;
use limbo_core::{LimboError, NamespaceId};
use turso_parser::ast::{QualifiedName, Stmt, TransactionType, TriggerTime};

use crate::ast::visit::Result;
use crate::parser::schema_text;

const MAIN: NamespaceId = NamespaceId::ROOT;

/// A change of a view's triggers.
#[derive(Debug, Clone)]
pub(crate) struct ViewTriggers {
    pub(crate) is_temporary: bool,
    pub(crate) change: Change,
}

#[derive(Debug, Clone)]
pub(crate) enum Change {
    Create {
        name: String,
        /// The view, as the statement spells it.
        view: String,
        if_not_exists: bool,
        sql: String,
    },
    /// Drops the triggers, and then the view.
    Drop { view: String, triggers: Vec<String> },
}

/// If the statement is such a change, returns it and leaves a placeholder for the engine, which is never run. `schema`
/// holds the statement's view; `is_temporary` is whether that is the temporary schema.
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

/// The placeholder: a statement without result columns that changes nothing.
pub(crate) fn nothing() -> Stmt {
    Stmt::Begin {
        typ: Some(TransactionType::Deferred),
        name: None,
    }
}

/// Returns the name of a new trigger's view as the schema spells it, or `None` if there is nothing to create.
pub(crate) fn find(
    schema: &Schema,
    name: &str,
    view: &str,
    if_not_exists: bool,
) -> Result<Option<String>> {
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
