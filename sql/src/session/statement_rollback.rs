//! Statement rollback for the cases in which the engine would keep changes that SQLite undoes.
//!
//! - OR FAIL keeps the rows before the one that violates a constraint. A value of the wrong type is no
//!   conflict, so SQLite undoes the whole statement, whereas the engine keeps those rows. The engine also keeps rows
//!   that have violated a foreign key, which SQLite undoes, after the FAIL of a constraint or a trigger too.
//! - With actions of a deferred foreign key, the engine [miscounts children](ferrolite_sql_dialect) and commits a statement
//!   that leaves orphans.
//! - After FAIL the engine commits at once, before the changes to virtual tables can be flushed.
//!
//! Such a statement therefore runs inside a savepoint. If it returns rows, it runs once as a trial and then again, so
//! that the client receives rows only if it succeeds.

use ferrolite_sql_bytecode::verifier::keys;
use ferrolite_sql_bytecode::{Insn, programs};
use ferrolite_sql_corrections::virtual_table_writes::flushing;
use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_runtime::transaction;
use turso_parser::ast::ResolveType;

use super::foreign_keys::violation;
use super::{Session, Statement, Step};

/// Why a statement needs a savepoint.
pub(super) struct Reasons {
    /// An error may keep changes.
    may_keep: bool,
    has_pending_keys: bool,
}

/// Whether an error undoes its statement despite OR FAIL.
pub(super) fn aborts(error: &Error) -> bool {
    error.code() & 0xff == code::MISMATCH
        || matches!(
            error.code(),
            code::CONSTRAINT_DATATYPE | code::CONSTRAINT_FOREIGNKEY
        )
}

impl Session {
    /// Returns `None` if the engine can run the current program of a statement by itself.
    pub(super) fn reasons_for_savepoint(&self, statement: &mut Statement) -> Option<Reasons> {
        let is_autocommit = self.connection.get_auto_commit();
        let gives_rows = statement.inner.num_columns() > 0;
        let writes_virtual = statement.shape().writes_virtual;
        let may_violate = statement.shape().may_keep_violation;
        let program = statement.inner.get_program().prepared();
        let is_fail = program.resolve_type == ResolveType::Fail;
        // In a transaction, COMMIT checks for orphans.
        let has_pending_keys = is_autocommit
            && statement.findings.has_deferred_actions
            && self.connection.foreign_keys_enabled();
        let may_keep = may_violate
            || has_pending_keys && flushing::may_keep_changes(program)
            || writes_virtual
                && (is_autocommit || is_fail)
                && !gives_rows
                && flushing::may_keep_changes(program)
            || is_fail
                && (programs::any(program, &transaction::converts)
                    // The engine handles these cases itself.
                    || !transaction::counts_children(program) && !gives_rows);
        (may_keep || has_pending_keys).then_some(Reasons {
            may_keep,
            has_pending_keys,
        })
    }

    /// Runs a statement to its next row or its end.
    pub(super) fn advance_atomically(&self, statement: &mut Statement) -> Result<Step, Error> {
        let is_resumed = statement.inner.row().is_some();
        if is_resumed || !statement.changes_rows() {
            return self.advance(statement);
        }
        let reasons = self.reasons_for_savepoint(statement);
        statement.has_no_savepoint = reasons.is_none();
        let Some(Reasons {
            may_keep,
            has_pending_keys,
        }) = reasons
        else {
            let step = self.advance(statement);
            statement.has_no_savepoint = false;
            return step;
        };
        let is_autocommit = self.connection.get_auto_commit();
        let gives_rows = statement.inner.num_columns() > 0;
        self.execute_own("SAVEPOINT ferrolite_whole")?;
        let mut done = self.advance_to_end(statement);
        if done.is_ok() && has_pending_keys {
            done = self.check_pending_keys().map(|()| Step::Done);
        }
        if done.is_ok() && has_pending_keys && gives_rows {
            // The engine would test its count only after the last row, when the statement can no longer be retried.
            let counted = programs::run(&self.connection, [Insn::FkCheck { deferred: true }]);
            done = counted.map_or_else(|error| Err(self.explain_write(error)), |()| done);
        }
        let changes = self.connection.changes();
        let keeps_changes = match &done {
            Ok(_) => !gives_rows,
            Err(error) => {
                statement.inner.reset_best_effort();
                if self.connection.get_auto_commit() {
                    return done;
                }
                may_keep && !aborts(error) && self.stop().is_none()
            }
        };
        if !keeps_changes {
            self.roll_back_to("ferrolite_whole")?;
        } else if done.is_err()
            && has_pending_keys
            && let Err(violation) = self.check_pending_keys()
        {
            self.roll_back_to("ferrolite_whole")?;
            done = Err(violation);
        } else if done.is_err() && statement.shape().may_keep_violation {
            done = self.undo_if_orphaned(statement, done)?;
        }
        self.release_own("RELEASE ferrolite_whole", is_autocommit)?;
        if done.is_ok() && gives_rows {
            statement.inner.reset()?;
            return self.advance(statement);
        }
        self.connection.set_changes(changes);
        done
    }

    /// Rolls back the rows that a failed statement has kept if they include new orphans.
    fn undo_if_orphaned(
        &self,
        statement: &mut Statement,
        failed: Result<Step, Error>,
    ) -> Result<Result<Step, Error>, Error> {
        let tables = keys::written_tables(statement.inner.get_program().prepared());
        let left = self.orphans(&tables, false)?;
        if left.is_empty() {
            return Ok(failed);
        }
        self.roll_back_to("ferrolite_whole")?;
        if left.exceeds(&self.orphans(&tables, false)?)? {
            return Ok(Err(violation()));
        }
        // The orphans predate the statement.
        statement.inner.reset()?;
        let again = self.advance_to_end(statement);
        statement.inner.reset_best_effort();
        Ok(again)
    }
}
