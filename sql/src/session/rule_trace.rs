//! Test hooks: what [`Rewriter`](crate::Rewriter) offers, for a real session.

use super::Session;
use crate::error::Error;

impl Session {
    /// Like [`Rewriter::trace_rules`](crate::Rewriter::trace_rules). For tests only: with a rule switched off, a statement may
    /// return wrong results, panic or corrupt the database.
    #[doc(hidden)]
    pub fn trace_rules(&self, disabled: &[&str]) -> Result<(), Error> {
        self.client.trace_rules(disabled)
    }

    /// Runs exactly these rules even where their preconditions do not hold, which must not change any result. For tests only.
    #[doc(hidden)]
    pub fn force_rules(&self, forced: &[&str]) -> Result<(), Error> {
        self.client.reset_trace(&[], forced)
    }

    /// Like [`Rewriter::take_fired_rules`](crate::Rewriter::take_fired_rules).
    #[doc(hidden)]
    #[must_use]
    pub fn take_fired_rules(&self) -> Vec<&'static str> {
        self.client.take_fired_rules()
    }

    /// Like [`Rewriter::rewrite`](crate::Rewriter::rewrite). For tests only: it prepares the session's schema for the
    /// statement as a compilation does, and nothing restores it.
    #[doc(hidden)]
    pub fn rewrite(&self, sql: &str) -> Result<Option<String>, Error> {
        self.client.rewrite(sql)
    }
}
