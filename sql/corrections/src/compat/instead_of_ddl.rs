//! DDL for INSTEAD OF triggers: the session creates them, and drops them with their view.
//!
//! The engine reads such triggers from a schema, but cannot create them, and leaves them behind when their view is
//! dropped; stock `sqlite3` cannot open such a file. For CREATE TRIGGER the session therefore adds the row to
//! `sqlite_schema`, with the text that SQLite would store, and makes the engine reload the schema. For DROP VIEW it
//! drops the triggers first. [`instead_of_triggers`](super::instead_of_triggers) describes how the triggers run.

use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::temporary::{self, Schemas};
use ferrolite_sql_syntax::ast::visit::{Result, refuse};
use ferrolite_sql_syntax::parser::schema_text;
use limbo_core::schema::Schema;
use turso_parser::ast::{QualifiedName, Stmt, TransactionType, TriggerTime};

/// A change of a view's triggers.
#[derive(Debug, Clone)]
pub struct ViewTriggers {
    /// Whether the trigger to create, or the view to drop, is temporary.
    pub is_temporary: bool,
    pub change: Change,
}

#[derive(Debug, Clone)]
pub enum Change {
    Create {
        name: String,
        /// The view, as the statement spells it.
        view: String,
        on_temporary: bool,
        if_not_exists: bool,
        sql: String,
    },
    /// Drops the triggers, and then the view.
    Drop {
        view: String,
        /// Their names, and whether they are temporary.
        triggers: Vec<(String, bool)>,
    },
}

/// If the statement is such a change, returns it and leaves a placeholder for the engine, which is never run.
/// `on_temporary` is whether the statement's view is temporary.
pub fn take(
    stmt: &mut Stmt,
    sql: &str,
    schemas: &Schemas,
    on_temporary: bool,
) -> Result<Option<ViewTriggers>> {
    let is_temporary = on_temporary || temporary::creates(stmt);
    let change = change(stmt, sql, schemas, on_temporary)?;
    Ok(change.map(|change| {
        *stmt = nothing();
        ViewTriggers {
            is_temporary,
            change,
        }
    }))
}

fn change(stmt: &Stmt, sql: &str, schemas: &Schemas, on_temporary: bool) -> Result<Option<Change>> {
    let schema = schemas.of_target(stmt);
    if let Stmt::DropView { view_name, .. } = stmt
        && let Some(view) = schema.get_view(MAIN, view_name.name.as_str())
        && (on_temporary || !is_elsewhere(view_name))
    {
        let further = schemas
            .temporary()
            .filter(|own| !temporary::defines(own, &view.name));
        let owners = [(schema, on_temporary)]
            .into_iter()
            .chain(further.map(|own| (own, true)));
        let triggers = owners.flat_map(|(owner, is_temporary)| {
            let triggers = owner.get_triggers_for_table(MAIN, &view.name);
            triggers.map(move |trigger| (trigger.name.clone(), is_temporary))
        });
        let triggers: Vec<_> = triggers.collect();
        if triggers.is_empty() {
            return Ok(None);
        }
        return Ok(Some(Change::Drop {
            view: view.name.clone(),
            triggers,
        }));
    }
    let Stmt::CreateTrigger {
        if_not_exists,
        trigger_name,
        time: Some(TriggerTime::InsteadOf),
        tbl_name,
        ..
    } = stmt
    else {
        return Ok(None);
    };
    let is_temporary = on_temporary || temporary::creates(stmt);
    let name = trigger_name.name.as_str();
    let (view, if_not_exists) = (tbl_name.name.as_str().to_owned(), *if_not_exists);
    if !on_temporary && (is_elsewhere(tbl_name) || !is_temporary && is_elsewhere(trigger_name)) {
        return refuse(format!("no such table: {tbl_name}"));
    }
    let owner = match is_temporary {
        true => schemas.temporary(),
        false => Some(schema),
    };
    is_new(owner, schema, name, &view, if_not_exists)?;
    Ok(Some(Change::Create {
        name: name.to_owned(),
        view,
        on_temporary,
        if_not_exists,
        sql: schema_text::kept(sql).unwrap_or_else(|| stmt.to_string()),
    }))
}

fn is_elsewhere(name: &QualifiedName) -> bool {
    let namespace = name.namespace.as_ref();
    namespace.is_some_and(|namespace| !namespace.as_str().eq_ignore_ascii_case("main"))
}

/// The placeholder: a statement without result columns that changes nothing.
pub fn nothing() -> Stmt {
    Stmt::Begin {
        typ: Some(TransactionType::Deferred),
        name: None,
    }
}

/// Checks a trigger's name and view. Returns false if there is nothing to create.
/// `owner` is the schema of the trigger, unless that is empty, and `schema` is that of the view.
pub fn is_new(
    owner: Option<&Schema>,
    schema: &Schema,
    name: &str,
    view: &str,
    if_not_exists: bool,
) -> Result<bool> {
    let mut triggers = owner.into_iter().flat_map(|it| it.triggers(MAIN));
    if triggers.any(|trigger| trigger.name.eq_ignore_ascii_case(name)) {
        if if_not_exists {
            return Ok(false);
        }
        return refuse(format!("trigger {name} already exists"));
    }
    match schema.get_view(MAIN, view) {
        Some(_) => Ok(true),
        None if schema.has_table(MAIN, view) => {
            refuse(format!("cannot create INSTEAD OF trigger on table: {view}"))
        }
        None => refuse(format!("no such table: main.{view}")),
    }
}
