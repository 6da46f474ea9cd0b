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

use std::cell::Cell;

use ferrolite_sql_runtime::rule::Trace;
use ferrolite_sql_syntax::ast::triggers::{as_statement, scope, when};
use ferrolite_sql_syntax::edits::build;
use ferrolite_sql_text::literal;
use limbo_core::schema::{Schema, Trigger};
use limbo_core::{Dialect, LimboError, SqliteDialect};
use turso_parser::ast::{Cmd, Expr, Literal, ResolveType, Stmt, TriggerCmd};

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

/// Returns the trigger with rewritten ASTs. A command that a rule rejects fails with that error when it is reached.
pub(crate) fn rewritten(
    trigger: &Trigger,
    schema: &Schema,
    trace: Option<&Trace>,
) -> Option<Trigger> {
    let mut trigger = as_written(trigger)?;
    let scope = scope(schema, &trigger.table_name, &trigger.event);
    let rejection = Cell::new(None);
    let rewrite = |stmt: &mut Stmt| {
        super::stages::for_schema(stmt, &scope, trace)
            .inspect_err(|error| rejection.set(Some(raising(error))))
    };
    if let Some(condition) = trigger
        .when_clause
        .clone()
        .and_then(|one| when(one, rewrite))
    {
        trigger.when_clause = Some(condition);
    }
    for mut written in std::mem::take(&mut trigger.commands) {
        let command = as_statement(written.clone(), rewrite);
        // The rejected command remains, because the engine reports an invalid one as early as SQLite does.
        if let Some(failure) = rejection.take() {
            trigger.commands.push(failure);
            if let TriggerCmd::Insert { upsert, .. } = &mut written {
                // The engine panics on some of the clauses that are rejected.
                *upsert = None;
            }
        }
        trigger.commands.push(command.unwrap_or(written));
    }
    Some(trigger)
}

/// Builds the command that fails with an error.
fn raising(error: &LimboError) -> TriggerCmd {
    let message = match error {
        LimboError::ParseError(message) => literal::text(message),
        other => literal::text(&other.to_string()),
    };
    let message = Box::new(Expr::Literal(Literal::String(message)));
    let raise = Expr::Raise(ResolveType::Abort, Some(message));
    TriggerCmd::Select(build::select([raise], None, None))
}

/// Whether two triggers have the same name and ASTs.
pub(crate) fn is_same(one: &Trigger, other: &Trigger) -> bool {
    one.name == other.name && one.commands == other.commands && one.when_clause == other.when_clause
}
