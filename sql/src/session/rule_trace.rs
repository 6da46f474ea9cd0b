//! Test hooks: what [`Rewriter`](crate::Rewriter) offers, for a real session.

use ferrolite_sql_runtime::error::Error;

use super::Session;

impl Session {
    /// Like [`Rewriter::trace_rules`](crate::Rewriter::trace_rules). For tests only: with a rule switched off, a statement may
    /// return wrong results, panic or corrupt the database.
    #[doc(hidden)]
    pub fn trace_rules(&self, disabled: &[&str]) -> Result<(), Error> {
        ferrolite_sql_dialect::inspect::trace_rules(&self.client, disabled)
    }

    /// Runs exactly these rules even where their preconditions do not hold, which must not change any result. For tests only.
    #[doc(hidden)]
    pub fn force_rules(&self, forced: &[&str]) -> Result<(), Error> {
        ferrolite_sql_dialect::inspect::reset_trace(&self.client, &[], forced)
    }

    /// Like [`Rewriter::take_fired_rules`](crate::Rewriter::take_fired_rules).
    #[doc(hidden)]
    #[must_use]
    pub fn take_fired_rules(&self) -> Vec<&'static str> {
        ferrolite_sql_dialect::inspect::take_fired_rules(&self.client)
    }

    /// Like [`Rewriter::rewrite`](crate::Rewriter::rewrite). For tests only: it prepares the session's schema for the
    /// statement as a compilation does, and nothing restores it.
    #[doc(hidden)]
    pub fn rewrite(&self, sql: &str) -> Result<Option<String>, Error> {
        ferrolite_sql_dialect::inspect::rewrite(&self.client, sql)
    }
}
