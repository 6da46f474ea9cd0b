//! Views in temporary triggers: expands them against the current schema.
//!
//! The engine keeps the AST of a temporary trigger across schema changes, so the rules leave the views in it alone. If
//! the engine expanded them itself, no rule would reach their queries, and their compilation could not be interrupted.
//! Before each write, a trigger that names a view is therefore [loaded](super::temporary_schema) with its views
//! expanded. So is one that names a virtual table, whose WHEN may name a [hidden table](when_tables), or that has a command which
//! the rules reject.

use std::sync::Arc;

use ferrolite_sql_corrections::workarounds::triggers::when_tables;
use ferrolite_sql_functions::INTERRUPT_POINT;
use ferrolite_sql_runtime::MAIN;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::context::corrections::ExpandedTriggers;
use ferrolite_sql_runtime::context::temporary::Schemas;
use ferrolite_sql_syntax::ast::visit::Result;
use ferrolite_sql_syntax::ast::work_limit;
use ferrolite_sql_syntax::parser;
use ferrolite_sql_syntax::stage::rewrite::Validity;
use ferrolite_sql_text::lexer::Scanner;
use limbo_core::Dialect;
use limbo_core::schema::Trigger;
use limbo_core::{LimboError, SqliteDialect};
use turso_parser::ast::Stmt;

use super::stages;

/// This many queries compile in milliseconds. Each query of a large expansion has one interrupt point.
const MAX_UNINTERRUPTED_QUERIES: usize = 250;

/// Returns the temporary triggers whose rewriting depends on the schema, rewritten for the current one.
pub(crate) fn expanded(client: &SessionContext, schemas: &Schemas) -> Result<ExpandedTriggers> {
    let (Some(own), Some(identity)) = (schemas.temporary(), schemas.overlay_identity()) else {
        return Ok(ExpandedTriggers::default());
    };
    if let Some((valid_for, triggers)) = &client.temporary.loaded().expanded
        && valid_for.ptr_eq(&identity)
    {
        return Ok(Arc::clone(triggers));
    }
    let mut triggers = Vec::new();
    for trigger in own.triggers(MAIN) {
        let stmt = expand(client, trigger, schemas)?;
        triggers.extend(stmt.map(|stmt| (trigger.name.clone(), stmt)));
    }
    triggers.sort_by(|(one, _), (other, _)| one.cmp(other));
    let triggers = Arc::new(triggers);
    client.temporary.loaded().expanded = Some((identity, Arc::clone(&triggers)));
    Ok(triggers)
}

/// Returns whether a schema change has outdated the expansions that the engine has.
pub(crate) fn are_stale(client: &SessionContext, schemas: &Schemas) -> Result<bool> {
    let current = expanded(client, schemas)?;
    Ok(match &client.temporary.loaded().last {
        Some((corrections, _)) => corrections.expanded != current,
        None => !current.is_empty(),
    })
}

/// Any word counts, including a column of the same name.
fn depends_on_schema(trigger: &Trigger, schemas: &Schemas) -> bool {
    let candidates = [schemas.visible(), schemas.main()];
    Scanner::new(&trigger.sql).any(|word| {
        let name = word.value();
        candidates.iter().any(|schema| {
            schema.get_view(MAIN, &name).is_some()
                || ferrolite_sql_runtime::virtual_tables::named(schema, &name).is_some()
        }) || trigger.when_clause.is_some() && when_tables::is_hidden(schemas, &name)
    })
}

/// The engine receives the result as text, so its parser limits the depth of expressions. Beyond that limit, the engine expands the views
/// itself if that takes milliseconds, and otherwise the trigger fails when it fires.
///
/// Returns `None` to leave the trigger and its views to the engine. An expansion that is too large is rejected with the firing statement.
fn expand(client: &SessionContext, trigger: &Trigger, schemas: &Schemas) -> Result<Option<Stmt>> {
    let Some(mut stmt) = parser::definition(&trigger.sql) else {
        return Ok(None);
    };
    let trace = client.trace.get();
    let rewrite = || stages::for_temporary_trigger(&mut stmt, schemas, Validity::ThisSchema, trace);
    match work_limit::interruptible(rewrite) {
        Ok(is_rejected) if is_rejected || depends_on_schema(trigger, schemas) => {}
        Err(LimboError::Interrupt) => return Err(LimboError::Interrupt),
        _ => return Ok(None),
    }
    let text = stmt.to_string();
    Ok(if SqliteDialect.parse(&text).is_ok() {
        Some(stmt)
    } else if text.matches(INTERRUPT_POINT).count() > MAX_UNINTERRUPTED_QUERIES {
        failing(stmt)
    } else {
        None
    })
}

/// Replaces the condition and the body of a trigger with an error.
fn failing(mut trigger: Stmt) -> Option<Stmt> {
    const FAILING: &str = "CREATE TRIGGER g INSERT ON t BEGIN \
        SELECT RAISE(ABORT, 'the views of a temporary trigger are too large to compile'); END";
    let Stmt::CreateTrigger { commands: fail, .. } = parser::definition(FAILING)? else {
        return None;
    };
    if let Stmt::CreateTrigger {
        when_clause,
        commands,
        ..
    } = &mut trigger
    {
        (*when_clause, *commands) = (None, fail);
    }
    Some(trigger)
}
