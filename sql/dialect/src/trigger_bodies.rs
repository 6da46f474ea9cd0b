//! Trigger bodies: sends the commands and the WHEN condition of a trigger through the pipeline.
//!
//! The engine compiles the commands of a trigger into the statements that fire it. Each command is rewritten like a
//! statement, with NEW and OLD in scope. WHEN is rewritten as a condition:
//!
//! ```sql
//! … WHEN NEW.a != "no" …
//! SELECT CASE WHEN NEW.a != "no" THEN 1 END
//! ```
//!
//! The text of a trigger is not changed, and the ASTs are always rebuilt from it, because the views and tables that it
//! refers to may have changed.

use ferrolite_sql_runtime::rule::Trace;
use ferrolite_sql_syntax::ast::triggers::{as_statement, scope, when};
use limbo_core::Dialect;
use limbo_core::SqliteDialect;
use limbo_core::schema::{Schema, Trigger};
use turso_parser::ast::{Cmd, Stmt};

/// Returns the trigger with the ASTs of its text.
pub(crate) fn as_written(trigger: &Trigger) -> Option<Trigger> {
    let (cmd, _) = SqliteDialect.parse(&trigger.sql).ok()?;
    let Some(Cmd::Stmt(Stmt::CreateTrigger {
        when_clause,
        commands,
        ..
    })) = cmd
    else {
        return None;
    };
    Some(Trigger {
        // The engine looks it up by its lowercase name.
        name: trigger.name.to_ascii_lowercase(),
        when_clause: when_clause.map(|when| *when),
        commands,
        ..trigger.clone()
    })
}

/// Returns the trigger with rewritten ASTs. An invalid trigger remains as written, and fails when it fires.
pub(crate) fn rewritten(
    trigger: &Trigger,
    schema: &Schema,
    trace: Option<&Trace>,
) -> Option<Trigger> {
    let mut trigger = as_written(trigger)?;
    let scope = scope(schema, &trigger.table_name, &trigger.event);
    let rewrite = |stmt: &mut Stmt| super::stages::for_schema(stmt, &scope, trace);
    let commands = trigger.commands.iter().cloned();
    let commands: Option<Vec<_>> = commands.map(|one| as_statement(one, rewrite)).collect();
    let when_clause = trigger.when_clause.clone().map(|one| when(one, rewrite));
    if let (Some(commands), None | Some(Some(_))) = (commands, &when_clause) {
        (trigger.commands, trigger.when_clause) = (commands, when_clause.flatten());
    }
    Some(trigger)
}

/// Whether two triggers have the same name and ASTs.
pub(crate) fn is_same(one: &Trigger, other: &Trigger) -> bool {
    one.name == other.name && one.commands == other.commands && one.when_clause == other.when_clause
}
