//! Keeps the [writers](ferrolite_sql_runtime::virtual_tables::writers) of virtual tables in step with statements and transactions.
//!
//! Changes stay buffered across the queries and writes of a transaction, so that a group commit adds one segment to a
//! full-text index. Any other statement flushes them first, including COMMIT, savepoints and schema changes.

use ferrolite_search::Slicing;
use ferrolite_sql_corrections::virtual_table_writes::statements::Write;
use ferrolite_sql_runtime::budget;
use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_runtime::guard::Kind;
use ferrolite_sql_runtime::virtual_tables::{State, state};
use limbo_core::{LimboError, QueryMode};
use turso_parser::ast::ResolveType;

use super::{Session, Statement};

/// The point at which a long command continues; see [`Statement::allow_slices`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Slice(i64);

impl Statement {
    /// Lets the next run commit a part of its work, if it merges a full-text index outside a transaction. `from` is
    /// `None` for the first slice, and afterwards the result of [`next_slice`](Self::next_slice).
    pub fn allow_slices(&mut self, from: Option<Slice>) {
        self.slicing = Some(from.map_or(Slicing::First, |slice| Slicing::Next(slice.0)));
        self.next_slice = None;
    }

    /// Returns where the statement must continue, if its last run has completed only a slice. The caller
    /// [settles](Session::settle) the session, lets other writers run, and runs the statement again.
    #[must_use]
    pub fn next_slice(&self) -> Option<Slice> {
        self.next_slice
    }
}

impl Session {
    fn table_state(&self) -> Option<&State> {
        self.connection.context()
    }

    /// Runs before the first step of a statement.
    pub(super) fn begin_table_writes(
        &self,
        statement: &mut Statement,
        is_query: bool,
        was_open: bool,
    ) -> Result<(), Error> {
        let Some(state) = self.table_state().filter(|_| !is_query) else {
            return Ok(());
        };
        // The session does not see how a statement with RETURNING ends if its client resets it.
        let defers = was_open
            && statement.changes_rows()
            && !statement.marks.returning
            && !statement.writes_temporary();
        state.defer_flush(defers);
        state.advance();
        if statement.findings.corrections.table_write == Some(Write::Command) {
            statement.next_slice = None;
            state.run.lock().slicing = statement.slicing.filter(|_| !was_open);
        }
        if state.writers.is_used() {
            if !defers && statement.kind != Kind::Rollback {
                let closed = budget::unstoppable(|| state::close_writers(&self.connection));
                closed.map_err(|error| self.explain_write(error))?;
            }
            state.writers.begin_statement();
        }
        Ok(())
    }

    /// Counts the rows of a statement whose target is a virtual table.
    pub(super) fn count_table_writes(&self, statement: &mut Statement) {
        if statement.findings.corrections.table_write.is_some()
            && statement.inner.get_query_mode() == QueryMode::Normal
            && let Some(state) = self.table_state()
        {
            let run = std::mem::take(&mut *state.run.lock());
            statement.next_slice = run.next_slice.map(Slice);
            self.set_changes(run.rows, self.total_changes() + run.rows);
        }
    }

    /// Makes the writers follow the engine, which keeps or undoes the changes of a statement that has failed.
    pub(super) fn fail_table_writes(
        &self,
        statement: &mut Statement,
        error: &LimboError,
    ) -> Result<(), LimboError> {
        let Some(state) = self.table_state() else {
            return Ok(());
        };
        let is_kept = match error {
            LimboError::Raise(resolution, _) => *resolution == ResolveType::Fail,
            LimboError::Constraint(_) | LimboError::ConstraintViolation(_) => {
                Error::from(error.clone()).code() != code::CONSTRAINT_FOREIGNKEY
                    && statement.inner.get_program().resolve_type == ResolveType::Fail
            }
            _ => false,
        };
        if is_kept {
            self.count_table_writes(statement);
            if !state.is_flush_deferred() && !self.connection.get_auto_commit() {
                let closed = budget::unstoppable(|| state::close_writers(&self.connection));
                return closed.inspect_err(|_| self.end_in_engine());
            }
        } else if statement.writes() && statement.has_journal() {
            state.writers.rollback_statement();
        }
        Ok(())
    }

    /// Rolls back to a savepoint that the session has set at the start of the current statement.
    pub(super) fn roll_back_to(&self, savepoint: &str) -> Result<(), Error> {
        let undone = state::roll_back_to(&self.connection, savepoint);
        undone.map_err(|error| self.explain_write(error))?;
        State::of(&self.connection)?.writers.rollback_statement();
        Ok(())
    }

    /// Runs after an error, which may have ended the transaction or left a part of a flush in it.
    pub(super) fn recover_table_writes(&self) {
        let Some(state) = self.table_state() else {
            return;
        };
        state.run.lock().slicing = None;
        if state.writers.is_torn() {
            self.end_in_engine();
        } else if self.connection.get_auto_commit() {
            self.discard_table_writes();
        }
    }

    /// Runs after a rollback of the transaction.
    pub(super) fn discard_table_writes(&self) {
        if let Some(state) = self.table_state() {
            state.writers.discard();
            state.advance();
        }
    }

    pub(super) fn has_buffered_changes(&self) -> bool {
        self.table_state().is_some_and(|it| it.writers.is_dirty())
    }
}
