//! The rule pipeline on its own, for tests and for inspecting how a statement is rewritten.

use std::fmt;
use std::sync::Arc;

use ferrolite_sql_dialect as dialect;
use ferrolite_sql_dialect::SessionContext;
use ferrolite_sql_dialect::connections::{connect, open_engine};
use ferrolite_sql_runtime::error::Error;
use ferrolite_sql_runtime::rule::RuleInfo;
use limbo_core::MemoryIO;

/// Shows the SQL that the engine compiles for a statement, given a schema.
///
/// ```
/// let rewriter = ferrolite_sql::Rewriter::new(&["CREATE TABLE t(a)"])?;
/// let rewritten = rewriter.rewrite(r#"SELECT "a", "b" FROM t"#)?;
/// assert_eq!(rewritten.as_deref(), Some(r#"SELECT "a", 'b' FROM t"#));
/// # Ok::<(), ferrolite_sql::Error>(())
/// ```
pub struct Rewriter(Arc<SessionContext>);

impl fmt::Debug for Rewriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rewriter").finish_non_exhaustive()
    }
}

impl Rewriter {
    /// Creates an in-memory database and runs the statements of `schema` in it.
    ///
    /// # Errors
    /// Returns the error of the first statement that fails.
    pub fn new(schema: &[&str]) -> Result<Self, Error> {
        let engine = open_engine(Arc::new(MemoryIO::new()), ":memory:")?;
        let client = SessionContext::new(connect(&engine)?, Arc::default());
        for sql in schema {
            let run = || client.connection.execute(sql);
            ferrolite_sql_dialect::with_context(&client, sql.as_ptr().addr(), run).0?;
        }
        Ok(Self(client))
    }

    /// Returns the SQL that is compiled for the first statement of `sql`, or `None` if there is no statement.
    ///
    /// # Errors
    /// Returns an error if the statement does not parse or a rule rejects it. Errors that only compilation detects are
    /// not reported.
    pub fn rewrite(&self, sql: &str) -> Result<Option<String>, Error> {
        ferrolite_sql_dialect::inspect::rewrite(&self.0, sql)
    }

    /// Returns all rules in the order in which they run, followed by the rules of the optimizer.
    #[must_use]
    pub fn rules() -> Vec<RuleInfo> {
        dialect::rules()
    }

    /// Starts to record which rules fire, and switches the rules in `disabled` off. All others are on.
    ///
    /// The bodies of all triggers are rewritten again, with these settings, for the next statement that writes. The
    /// expressions of existing tables and indexes are not affected.
    ///
    /// ```
    /// let rewriter = ferrolite_sql::Rewriter::new(&["CREATE TABLE t(a)"])?;
    /// let sql = r#"SELECT "b" FROM t"#;
    /// rewriter.trace_rules(&[])?;
    /// rewriter.rewrite(sql)?;
    /// assert_eq!(rewriter.take_fired_rules(), ["double_quoted_strings"]);
    /// rewriter.trace_rules(&["double_quoted_strings"])?;
    /// assert_eq!(rewriter.rewrite(sql)?.as_deref(), Some(sql));
    /// # Ok::<(), ferrolite_sql::Error>(())
    /// ```
    ///
    /// # Errors
    /// Returns an error with the code `SQLITE_MISUSE` if a name is not that of a [rule](Self::rules).
    pub fn trace_rules(&self, disabled: &[&str]) -> Result<(), Error> {
        ferrolite_sql_dialect::inspect::trace_rules(&self.0, disabled)
    }

    /// Returns the names of the rules that have fired since the last call or [`trace_rules`](Self::trace_rules), in order.
    /// A rule fires when it changes or rejects a statement, or changes how the statement is run.
    #[must_use]
    pub fn take_fired_rules(&self) -> Vec<&'static str> {
        ferrolite_sql_dialect::inspect::take_fired_rules(&self.0)
    }
}
