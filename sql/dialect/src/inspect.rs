//! Inspection of the pipeline: the rewritten statement, and the rules that fired.

use std::sync::Arc;

use ferrolite_sql_corrections::compat::instead_of_triggers;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_runtime::guard;
use ferrolite_sql_runtime::rule::Trace;
use turso_parser::ast::Cmd;

use super::statement_info::with_context;
use super::{Dialect, edit_input, pipeline, temporary_schema};

/// Returns the SQL that the engine compiles for the first statement of `sql`, or `None` if there is no statement.
pub fn rewrite(client: &Arc<SessionContext>, sql: &str) -> Result<Option<String>, Error> {
    let place = guard::inspect(sql)?.place;
    let sql = sql.get(place).unwrap_or_default();
    let edited = edit_input(client, sql)?;
    let sql = edited.as_ref().map_or(sql, |edited| &edited.text);
    let parse = || limbo_core::Dialect::parse(&Dialect, sql);
    let (parsed, _) = with_context(client, sql.as_ptr().addr(), parse);
    let (Some(Cmd::Stmt(stmt) | Cmd::Explain(stmt) | Cmd::ExplainQueryPlan { stmt, .. }), _) =
        parsed?
    else {
        return Ok(None);
    };
    Ok(Some(stmt.to_string()))
}

/// Starts to record which rules fire, and switches exactly the rules in `disabled` off.
pub fn trace_rules(client: &SessionContext, disabled: &[&str]) -> Result<(), Error> {
    reset_trace(client, disabled, &[])
}

/// Switches exactly the `disabled` rules off, and runs the `forced` ones regardless of their preconditions.
pub fn reset_trace(
    client: &SessionContext,
    disabled: &[&str],
    forced: &[&str],
) -> Result<(), Error> {
    let rules = pipeline::rules();
    let find = |name: &&str| {
        let rule = rules.iter().find(|rule| rule.name == *name);
        rule.map(|rule| rule.name)
            .ok_or_else(|| Error::statement(code::MISUSE, format!("no such rule: {name}")))
    };
    let known = |names: &[&str]| names.iter().map(find).collect::<Result<_, _>>();
    let trace = client.trace.get_or_init(Trace::default);
    trace.reset(known(disabled)?, known(forced)?);
    client.forget_rewritten();
    // The stand-in tables hold copies of the rewritten INSTEAD OF triggers.
    instead_of_triggers::set_stand_ins(client, false)?;
    temporary_schema::invalidate_triggers(client)?;
    client.recompile_statements();
    Ok(())
}

/// Returns the names of the rules that have fired since the last call, in order.
pub fn take_fired_rules(client: &SessionContext) -> Vec<&'static str> {
    client
        .trace
        .get()
        .map(Trace::take_fired)
        .unwrap_or_default()
}
