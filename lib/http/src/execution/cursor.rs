//! Iteration over the statements of an SQL string.
//!
//! Only the engine knows where a statement ends, so the outcome of each statement gives the offset of the next.

use std::sync::Arc;

use super::named_parameters::{Arguments, Binder, Mismatch};
use crate::access::AccessLevel;
use crate::node::{ExecSummary, Statement};

/// A position in an SQL string and in its arguments. Each statement consumes as many arguments as it has parameters.
pub(crate) struct StatementCursor<'a> {
    sql: Arc<str>,
    at: usize,
    binder: Binder<'a>,
    level: AccessLevel,
}

impl<'a> StatementCursor<'a> {
    /// A cursor at the first statement of `sql`.
    pub(crate) fn new(sql: Arc<str>, arguments: &'a Arguments, level: AccessLevel) -> Self {
        Self {
            sql,
            at: 0,
            binder: arguments.binder(),
            level,
        }
    }

    /// Binds the current statement. Must be called once for each statement.
    pub(crate) fn bind(&mut self) -> Result<Statement, Mismatch> {
        let rest = self.sql.get(self.at..).unwrap_or_default();
        Ok(Statement {
            parameters: self.binder.bind(rest)?,
            sql: Arc::clone(&self.sql),
            at: self.at,
            extent: self.level,
            alone: false,
        })
    }

    /// Fails if positional arguments are left over.
    pub(crate) fn check_positional(&self) -> Result<(), Mismatch> {
        self.binder.check_positional()
    }

    /// Whether the cursor is still at the first statement.
    pub(crate) fn is_first(&self) -> bool {
        self.at == 0
    }

    /// Moves past the statement that returned `done`. Returns whether another one follows.
    pub(crate) fn advance(&mut self, done: &ExecSummary) -> bool {
        self.at = done.next.unwrap_or(self.sql.len());
        done.next.is_some()
    }
}
