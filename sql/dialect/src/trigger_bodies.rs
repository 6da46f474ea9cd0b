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
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::edits::build;
use ferrolite_sql_syntax::stage::rewrite::Validity;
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

/// Returns the trigger with rewritten ASTs.
pub(crate) fn rewritten(
    trigger: &Trigger,
    schema: &Schema,
    trace: Option<&Trace>,
) -> Option<Trigger> {
    let mut trigger = as_written(trigger)?;
    let scope = scope(schema, &trigger.table_name, &trigger.event);
    let act = |stmt: &mut Stmt| super::stages::for_schema(stmt, &scope, trace);
    rewrite(
        trigger.when_clause.as_mut(),
        &mut trigger.commands,
        Validity::ThisSchema,
        act,
    );
    Some(trigger)
}

/// Applies `act` to the parts of a trigger. If the result is for this schema only, a command that it rejects fails with that error
/// when it is reached. Returns whether there is such a command.
pub(crate) fn rewrite(
    condition: Option<&mut Expr>,
    commands: &mut Vec<TriggerCmd>,
    validity: Validity,
    act: impl Fn(&mut Stmt) -> Result,
) -> bool {
    let mut is_rejected = false;
    let rejection = Cell::new(None);
    let rewrite =
        |stmt: &mut Stmt| act(stmt).inspect_err(|error| rejection.set(Some(raising(error))));
    if let Some(condition) = condition
        && let Some(rewritten) = when(condition.clone(), rewrite)
    {
        *condition = rewritten;
    }
    for mut written in std::mem::take(commands) {
        let command = as_statement(written.clone(), rewrite);
        // The rejected command remains, because the engine reports an invalid one as early as SQLite does.
        if let Some(failure) = rejection.take()
            && matches!(validity, Validity::ThisSchema)
        {
            is_rejected = true;
            commands.push(failure);
            if let TriggerCmd::Insert { upsert, .. } = &mut written {
                // The engine panics on some of the clauses that are rejected.
                *upsert = None;
            }
        }
        commands.push(command.unwrap_or(written));
    }
    is_rejected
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
