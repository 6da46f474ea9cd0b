//! A foreign key action that updates a row overrides the conflict clauses in its triggers with ABORT.
//!
//! ```sql
//! CREATE TRIGGER g AFTER UPDATE ON child BEGIN INSERT OR IGNORE INTO log VALUES (1); END;
//! DELETE FROM parent;    -- with ON DELETE SET NULL, fails if log has that key
//! ```
//!
//! The engine compiles the action as a plain UPDATE. A trigger to which a clause may apply is therefore replaced by its
//! subprogram from an UPDATE OR ABORT of the same table.

use ferrolite_sql_bytecode::{CursorType, PreparedProgram, programs};
use ferrolite_sql_schema::foreign_keys::parent_affinity::is_internal;
use ferrolite_sql_syntax::ast::visit::{Result, refuse};
use turso_parser::ast::{ResolveType, TriggerCmd, TriggerEvent};

use super::carriers::Carriers;
use super::editor::firings;
use super::{Call, called};

/// Whether a program is an action that calls such a trigger.
pub(super) fn is_needed(program: &PreparedProgram) -> bool {
    let mut triggers = programs::instructions(program).filter_map(called);
    triggers.any(|it| is_overridden(program, it))
}

fn is_overridden(caller: &PreparedProgram, program: &PreparedProgram) -> bool {
    caller.is_subprogram
        && caller.trigger.is_none()
        && (program.trigger.as_ref())
            .is_some_and(|it| it.event != TriggerEvent::Delete && !is_internal(it))
        && programs::any(program, &has_clause)
}

/// Whether a program is a trigger whose commands or tables have a conflict clause other than ABORT.
fn has_clause(program: &PreparedProgram) -> bool {
    let Some(trigger) = &program.trigger else {
        return false;
    };
    let is_other = |clause: Option<ResolveType>| clause.is_some_and(|it| it != ResolveType::Abort);
    let mut commands = trigger.commands.iter();
    commands.any(|it| match it {
        // An upsert may stand for OR IGNORE.
        TriggerCmd::Insert {
            or_conflict,
            upsert,
            ..
        } => {
            is_other(*or_conflict)
                || upsert.is_some()
                    && (trigger.temporary || trigger.sql.to_ascii_lowercase().contains("ignore"))
        }
        TriggerCmd::Update { or_conflict, .. } => is_other(*or_conflict),
        TriggerCmd::Delete { .. } | TriggerCmd::Select(_) => false,
    }) || programs::cursors(program).any(|cursor| match cursor {
        CursorType::BTreeIndex(index) => is_other(index.on_conflict),
        CursorType::BTreeTable(table) => {
            let mut columns = table.columns().iter();
            is_other(table.rowid_alias_conflict_clause)
                || columns.any(|it| is_other(it.notnull_conflict_clause))
        }
        _ => false,
    })
}

/// Replaces the program of a call if it is such a trigger. With `is_recursive`, triggers may fire themselves.
pub(super) fn replace(
    call: &mut Call,
    caller: &Call,
    carriers: &mut Carriers<'_>,
    is_recursive: bool,
) -> Result {
    let trigger = call.program.trigger.as_ref();
    let Some(trigger) = trigger.filter(|_| is_overridden(&caller.program, &call.program)) else {
        return Ok(());
    };
    let aborting = carriers.aborting(trigger)?;
    // The UPDATE does not omit the calls of the triggers that have led to the action.
    if !is_recursive && omitted_calls(&aborting) < omitted_calls(&call.program) {
        return refuse(format!(
            "the trigger {} is not supported in this statement, because it runs during a foreign key action, has a \
             conflict clause and leads back to another trigger; update the child rows first",
            trigger.name
        ));
    }
    call.program = aborting;
    Ok(())
}

/// Counts the calls that the engine has omitted because their trigger is running.
fn omitted_calls(program: &PreparedProgram) -> usize {
    let own = firings(program).filter(|it| it.trigger(program).is_none());
    let nested = programs::instructions(program).filter_map(called);
    own.count() + nested.map(omitted_calls).sum::<usize>()
}
