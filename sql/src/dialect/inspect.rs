//! Inspection of the pipeline: the rewritten statement, and the rules that fired.

use std::sync::Arc;

use turso_parser::ast::Cmd;

use super::{Dialect, edit_input, pipeline, temporary_schema};
use crate::compat::instead_of_triggers;
use crate::context::SessionContext;
use crate::error::{Error, code};
use crate::guard;
use crate::rule::Trace;

impl SessionContext {
    /// Returns the SQL that the engine compiles for the first statement of `sql`, or `None` if there is no statement.
    pub(crate) fn rewrite(self: &Arc<Self>, sql: &str) -> Result<Option<String>, Error> {
        let place = guard::inspect(sql)?.place;
        let sql = sql.get(place).unwrap_or_default();
        let edited = edit_input(self, sql)?;
        let sql = edited.as_ref().map_or(sql, |edited| &edited.text);
        let parse = || limbo_core::Dialect::parse(&Dialect, sql);
        let (parsed, _) = self.with_context(sql.as_ptr().addr(), parse);
        let (Some(Cmd::Stmt(stmt) | Cmd::Explain(stmt) | Cmd::ExplainQueryPlan { stmt, .. }), _) =
            parsed?
        else {
            return Ok(None);
        };
        Ok(Some(stmt.to_string()))
    }

    /// Starts to record which rules fire, and switches exactly the rules in `disabled` off.
    pub(crate) fn trace_rules(&self, disabled: &[&str]) -> Result<(), Error> {
        self.reset_trace(disabled, &[])
    }

    /// Switches exactly the `disabled` rules off, and runs the `forced` ones regardless of their preconditions.
    pub(crate) fn reset_trace(&self, disabled: &[&str], forced: &[&str]) -> Result<(), Error> {
        let rules = pipeline::rules();
        let find = |name: &&str| {
            let rule = rules.iter().find(|rule| rule.name == *name);
            rule.map(|rule| rule.name)
                .ok_or_else(|| Error::statement(code::MISUSE, format!("no such rule: {name}")))
        };
        let known = |names: &[&str]| names.iter().map(find).collect::<Result<_, _>>();
        let trace = self.trace.get_or_init(Trace::default);
        trace.reset(known(disabled)?, known(forced)?);
        self.forget_rewritten();
        // The stand-in tables hold copies of the rewritten INSTEAD OF triggers.
        instead_of_triggers::set_stand_ins(self, false)?;
        temporary_schema::invalidate_triggers(self)?;
        self.recompile_statements();
        Ok(())
    }

    /// Returns the names of the rules that have fired since the last call, in order.
    pub(crate) fn take_fired_rules(&self) -> Vec<&'static str> {
        self.trace.get().map(Trace::take_fired).unwrap_or_default()
    }
}
