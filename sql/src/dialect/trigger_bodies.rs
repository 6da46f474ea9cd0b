//! What triggers say means what it means to SQLite, too.
//!
//! The engine compiles the commands of a trigger into the statements that set it off. Each command is a statement, and goes the way
//! of one; NEW and OLD are in sight around it. So does WHEN, as the condition that it is:
//!
//! ```sql
//! … WHEN NEW.a != "no" …
//! SELECT CASE WHEN NEW.a != "no" THEN 1 END
//! ```
//!
//! The text of a trigger stays as it is, and the trees are always made from it: what a view or a table is may have changed.

use limbo_core::schema::{Schema, Trigger};
use limbo_core::{Dialect, SqliteDialect};
use turso_parser::ast::{Cmd, Stmt};

use crate::ast::triggers::{as_statement, scope, when};

/// The trigger with the trees that its text has.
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
        // The engine finds it by this name, in small letters.
        name: trigger.name.to_lowercase(),
        when_clause: when_clause.map(|when| *when),
        commands,
        ..trigger.clone()
    })
}

/// The trigger with trees that mean to the engine what its text means to SQLite. One that makes no sense stays as it is written, and
/// fails when it is set off.
pub(crate) fn rewritten(trigger: &Trigger, schema: &Schema) -> Option<Trigger> {
    let written = as_written(trigger)?;
    let scope = scope(schema, &trigger.table_name, &trigger.event);
    let rewrite = |stmt: &mut Stmt| super::stages::for_schema(stmt, &scope);
    let commands = written.commands.iter().cloned();
    let commands: Option<Vec<_>> = commands.map(|one| as_statement(one, rewrite)).collect();
    let when_clause = written.when_clause.clone().map(|one| when(one, rewrite));
    Some(match (commands, when_clause) {
        (Some(commands), None) => Trigger {
            commands,
            ..written
        },
        (Some(commands), Some(Some(when))) => Trigger {
            commands,
            when_clause: Some(when),
            ..written
        },
        _ => written,
    })
}

/// Whether the engine would do the same for both.
pub(crate) fn is_same(one: &Trigger, other: &Trigger) -> bool {
    one.name == other.name && one.commands == other.commands && one.when_clause == other.when_clause
}
