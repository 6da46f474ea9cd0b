//! Statement rollback for the cases in which the engine would keep changes that SQLite undoes.
//!
//! - OR FAIL keeps the rows before the one that violates a constraint. A non-numeric rowid is not a constraint
//!   violation, so SQLite undoes the whole statement, whereas the engine keeps those rows. The engine also keeps rows
//!   that have violated a foreign key, which SQLite undoes, under a constraint's own FAIL too.
//! - With actions of a deferred foreign key, the engine [miscounts children](ferrolite_sql_dialect) and commits a statement
//!   that leaves orphans.
//! - After FAIL the engine commits at once, before the changes to virtual tables can be flushed.
//!
//! Such a statement therefore runs inside a savepoint. If it returns rows, it runs once as a trial and then again, so
//! that the client receives rows only if it succeeds.

use ferrolite_sql_bytecode::{Insn, programs};
use ferrolite_sql_corrections::virtual_table_writes::flushing;
use ferrolite_sql_dialect as dialect;
use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_runtime::transaction;
use ferrolite_sql_schema::foreign_keys::orphan_queries;
use turso_parser::ast::ResolveType;

use super::statement_fk_check::violation;
use super::{Session, Statement, Step};

impl Session {
    /// Runs a statement to its next row or its end.
    pub(super) fn advance_atomically(&self, statement: &mut Statement) -> Result<Step, Error> {
        let is_autocommit = self.connection.get_auto_commit();
        let is_resumed = statement.inner.row().is_some();
        if is_resumed || !statement.changes_rows() {
            return self.advance(statement);
        }
        let gives_rows = statement.inner.num_columns() > 0;
        let writes_virtual = statement.shape().writes_virtual;
        let program = statement.inner.get_program().prepared();
        let may_mismatch = transaction::converts(program);
        let is_fail = program.resolve_type == ResolveType::Fail;
        let may_fail = is_fail || transaction::has_fail_clause(program);
        let violable = match may_fail && self.connection.foreign_keys_enabled() {
            true => dialect::may_violate(&self.client, statement.inner.get_sql()),
            false => None,
        };
        let may_keep = violable.is_some()
            || writes_virtual
                && (is_autocommit || is_fail)
                && !gives_rows
                && flushing::may_keep_changes(program)
            || is_fail
                && (may_mismatch
                    // The engine handles these cases itself.
                    || !transaction::counts_children(program) && !gives_rows);
        // In a transaction, COMMIT checks for orphans.
        let has_pending_keys = is_autocommit
            && statement.findings.has_deferred_actions
            && self.connection.foreign_keys_enabled();
        if !may_keep && !has_pending_keys {
            return self.advance(statement);
        }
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
                may_keep && error.code() & 0xff != code::MISMATCH && self.stop().is_none()
            }
        };
        if !keeps_changes {
            self.roll_back_to("ferrolite_whole")?;
        } else if let (Err(_), Some(tables)) = (&done, &violable) {
            done = self.undo_if_orphaned(statement, done, tables)?;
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
        tables: &[String],
    ) -> Result<Result<Step, Error>, Error> {
        let is_touched = |name: &str| tables.iter().any(|own| own.eq_ignore_ascii_case(name));
        let orphans = || {
            let counted = orphan_queries::count(&self.connection, |child, key| {
                !key.deferred && (is_touched(&child.name) || is_touched(&key.parent_table))
            });
            counted.map_err(|error| self.explain_write(error))
        };
        let left = orphans()?;
        if left == 0 {
            return Ok(failed);
        }
        self.roll_back_to("ferrolite_whole")?;
        if left > orphans()? {
            return Ok(Err(violation()));
        }
        // The orphans predate the statement.
        statement.inner.reset()?;
        let again = self.advance_to_end(statement);
        statement.inner.reset_best_effort();
        Ok(again)
    }
}
