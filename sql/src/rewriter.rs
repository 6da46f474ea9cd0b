//! The rewrites by themselves, for tests, and for whoever wonders what becomes of a statement.

use std::fmt;
use std::sync::Arc;

use limbo_core::MemoryIO;
use turso_parser::ast::Cmd;

use crate::database::{connect, open_engine};
use crate::dialect::{Dialect, SessionContext};
use crate::error::Error;
use crate::guard;

/// Says what the engine compiles in place of statements where a certain schema holds.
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
    /// Where these statements have made the schema, in a database in memory.
    ///
    /// # Errors
    /// What the engine says of them.
    pub fn new(schema: &[&str]) -> Result<Self, Error> {
        let engine = open_engine(Arc::new(MemoryIO::new()), ":memory:")?;
        let client = SessionContext::new(connect(&engine)?, Arc::default());
        for sql in schema {
            let run = || client.connection.execute(sql);
            client.with_context(sql.as_ptr().addr(), run).0?;
        }
        Ok(Self(client))
    }

    /// What is compiled in place of the first statement of `sql`, in words. None if there is no statement.
    ///
    /// # Errors
    /// When it does not parse, or is refused. What else is wrong with it is found when it is compiled.
    pub fn rewrite(&self, sql: &str) -> Result<Option<String>, Error> {
        let place = guard::inspect(sql)?.place;
        let sql = sql.get(place).unwrap_or_default();
        let quoted = crate::dialect::with_quotes(sql)?;
        let sql = quoted.as_ref().map_or(sql, |quoted| &quoted.text);
        let parse = || limbo_core::Dialect::parse(&Dialect, sql);
        let (parsed, _) = self.0.with_context(sql.as_ptr().addr(), parse);
        let (Some(Cmd::Stmt(stmt) | Cmd::Explain(stmt) | Cmd::ExplainQueryPlan { stmt, .. }), _) =
            parsed?
        else {
            return Ok(None);
        };
        Ok(Some(stmt.to_string()))
    }
}
