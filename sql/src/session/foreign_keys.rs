//! End-of-statement foreign key checks: a statement may violate a key temporarily.
//!
//! ```sql
//! CREATE TABLE tree(id INTEGER PRIMARY KEY, parent REFERENCES tree(id));
//! DELETE FROM tree;                           -- parents go before their children do
//! ```
//!
//! SQLite counts violations and their resolutions until the end of the statement. The engine does so only for deferred
//! keys, and fails at once for the others. If a statement fails on a foreign key and a later row might have resolved
//! the violation, it is therefore run again with all keys deferred. It succeeds if it leaves no new orphan in the
//! tables that its program writes to, or in their children. The same is done if it might have gone on to a ROLLBACK.
//!
//! For deferred keys the engine counts until COMMIT, but through an index it counts only one child per parent. Before a
//! COMMIT, the parent keys that [may have orphans](dialect) are therefore looked up, and after a COMMIT that fails on a
//! foreign key the orphans are counted.

pub(super) mod drop_table;
mod self_referencing;

use ferrolite_sql_bytecode::verifier::keys;
use ferrolite_sql_dialect as dialect;
use ferrolite_sql_dialect::pragma::Change;
use ferrolite_sql_runtime::budget::long_instructions::stoppable;
use ferrolite_sql_runtime::context::settings;
use ferrolite_sql_runtime::error::{Error, code};
use ferrolite_sql_runtime::guard::Kind;
use ferrolite_sql_schema::foreign_keys::orphan_queries::{self, Census, Identity};
use ferrolite_sql_schema::foreign_keys::{defer_pragma, returning};
use limbo_core::schema::{BTreeTable, ForeignKey};
use turso_parser::ast::ResolveType;

use super::statement_rollback::aborts;
use super::{Session, Statement, Step};

impl Session {
    /// Commits the open transaction unless it would leave orphans.
    pub(super) fn commit(&self, statement: &mut Statement) -> Result<Step, Error> {
        self.check_pending_keys()?;
        match self.advance(statement) {
            Err(error) if error.code() == code::CONSTRAINT_FOREIGNKEY => {
                self.commit_anyway(statement, error)
            }
            done => done,
        }
    }

    /// Fails if the open transaction would leave orphans, which the engine may not have counted.
    pub(super) fn check_pending_keys(&self) -> Result<(), Error> {
        if !self.connection.foreign_keys_enabled() {
            return Ok(());
        }
        let pending_keys = stoppable(|| self.client.pending_keys.has_orphans(&self.connection));
        let pending_keys = pending_keys.map_err(|error| self.explain_write(error))?;
        // The orphans may predate the transaction.
        if pending_keys == Some(false) || !self.has_new_orphans()? {
            return Ok(());
        }
        Err(violation())
    }

    /// Commits a transaction that the engine has refused to commit, if the engine has overcounted the violations.
    fn commit_anyway(&self, statement: &mut Statement, error: Error) -> Result<Step, Error> {
        if self.connection.get_auto_commit() || self.has_new_orphans()? {
            return Err(error);
        }
        statement.inner.reset_best_effort();
        self.end_counted(true)?;
        Ok(Step::Done)
    }

    /// Returns whether the open transaction has made new orphans of deferred keys.
    pub(super) fn has_new_orphans(&self) -> Result<bool, Error> {
        let are_all = self.client.is_on(settings::DEFER_FOREIGN_KEYS);
        let count = |session: &Self| {
            let counted = stoppable(|| {
                orphan_queries::count(&session.connection, Identity::MissingKey, |_, key| {
                    are_all || key.deferred
                })
            });
            counted.map_err(|error| self.explain_write(error))
        };
        let left = count(self)?;
        // A new session sees the committed state.
        Ok(!left.is_empty() && left.exceeds(&count(&self.database.connect()?)?)?)
    }

    /// Finds the orphans of the [keys of](keys_of) the tables that a statement writes to.
    pub(super) fn orphans(&self, tables: &[String], commits: bool) -> Result<Census, Error> {
        orphan_queries::count(&self.connection, Identity::Row, keys_of(tables, commits))
            .map_err(|error| self.explain_write(error))
    }

    /// Retries a statement that has failed with `error` and was rolled back, if the error may be spurious. Otherwise
    /// returns the error.
    pub(super) fn retry_failed(
        &self,
        statement: &mut Statement,
        error: Error,
    ) -> Result<Step, Error> {
        if statement.kind == Kind::Control && error.code() == code::CONSTRAINT_FOREIGNKEY {
            // This is the RELEASE of the savepoint that began the transaction.
            return self.commit_anyway(statement, error);
        }
        if !statement.changes_rows()
            || error.code() != code::CONSTRAINT_FOREIGNKEY
            || self.client.is_on(settings::DEFER_FOREIGN_KEYS)
        {
            return Err(error);
        }
        let program = statement.inner.get_program().prepared();
        let tables = keys::written_tables(program);
        let is_autocommit = self.connection.get_auto_commit();
        let may_fail = keys::may_end_with(program, ResolveType::Fail);
        let may_roll_back = !is_autocommit && keys::may_end_with(program, ResolveType::Rollback);
        if !may_roll_back
            && !dialect::may_resolve_violation(&self.client, statement.inner.get_sql(), &tables)
        {
            return Err(error);
        }
        self.rewind(statement);
        if self.budget.has_allowance() {
            // The retry has another program, and scans whole tables.
            return Err(Error::AllowanceExceeded);
        }
        if statement.inner.num_columns() > 0 {
            match self.retry_returning(statement, &tables) {
                // That program does not keep rows after FAIL. A statement that fails returns none.
                Err(other)
                    if (may_fail || may_roll_back)
                        && other.code() & 0xff == code::CONSTRAINT
                        && is_autocommit == self.connection.get_auto_commit() =>
                {
                    self.rewind(statement);
                }
                done => return done,
            }
        }
        if is_autocommit {
            let begun =
                ferrolite_sql_runtime::transaction::begin(&self.connection, "BEGIN IMMEDIATE");
            begun.map_err(|error| self.explain_write(error))?;
        }
        let checked = self.run_counted(statement, error, tables, is_autocommit, may_fail);
        let changes = self.connection.changes();
        let ended = match is_autocommit {
            true => self.end_counted(checked.is_ok()),
            false => Ok(()),
        };
        if is_autocommit && ended.is_err() {
            self.end_in_engine();
        }
        let failure = checked?;
        ended?;
        self.connection.set_changes(changes);
        failure.map_or(Ok(Step::Done), Err)
    }

    fn rewind(&self, statement: &mut Statement) {
        statement.inner.reset_best_effort();
        self.set_counters(statement.counters);
    }

    /// Runs a statement with RETURNING to its first row. It [checks](returning) the keys of its `tables` before that.
    fn retry_returning(&self, statement: &mut Statement, tables: &[String]) -> Result<Step, Error> {
        let commits = self.connection.get_auto_commit();
        let queries =
            orphan_queries::queries(&self.connection, Identity::Row, keys_of(tables, commits));
        self.client.recompile_statements();
        let retried = (statement.inner.get_sql().to_owned(), tables.to_vec());
        let start = || self.advance_atomically(statement);
        let started = queries
            .and_then(|it| returning::with_check(&self.connection, retried, it, commits, start));
        // The check is valid for this run only.
        self.client.recompile_statements();
        started.map_err(|error| self.explain_write(error))?
    }

    /// Runs a statement in a transaction with all keys deferred. If it makes new orphans, rolls it back and fails with `error`.
    /// If it `may_fail`, returns the error after which its earlier rows are kept.
    fn run_counted(
        &self,
        statement: &mut Statement,
        error: Error,
        mut tables: Vec<String>,
        commits: bool,
        may_fail: bool,
    ) -> Result<Option<Error>, Error> {
        self.execute_own("SAVEPOINT ferrolite_mend")?;
        let keeps_rows = |other: &Error| {
            may_fail
                && other.code() & 0xff == code::CONSTRAINT
                && !aborts(other)
                && !self.connection.get_auto_commit()
        };
        let run = |statement: &mut Statement, tables: &[String]| {
            match self.run_deferred(statement, keys_of(tables, commits)) {
                Err(other) if keeps_rows(&other) => Ok(Some(other)),
                // Its rows would precede the check.
                Ok(Step::Row) => Err(violation()),
                done => done.map(|_| None),
            }
        };
        let retry_failed = || {
            let failure = run(statement, &tables)?;
            // The program for deferred keys may have further internal triggers.
            tables.extend(keys::written_tables(
                statement.inner.get_program().prepared(),
            ));
            let left = self.orphans(&tables, commits)?;
            if left.is_empty() {
                return Ok(failure);
            }
            // The orphans may date from a time when keys were not enforced.
            self.roll_back_to("ferrolite_mend")?;
            if left.exceeds(&self.orphans(&tables, commits)?)? {
                return Err(error);
            }
            self.rewind(statement);
            run(statement, &tables)
        };
        let checked: Result<_, Error> = retry_failed();
        let changes = self.connection.changes();
        if self.connection.get_auto_commit() {
            // The engine has ended the transaction.
            return checked;
        }
        if checked.is_err() {
            self.set_changes(0, statement.counters.total_changes);
            statement.inner.reset_best_effort();
            self.roll_back_to("ferrolite_mend")?;
        }
        self.execute_own("RELEASE ferrolite_mend")?;
        self.connection.set_changes(changes);
        checked
    }

    fn run_deferred(
        &self,
        statement: &mut Statement,
        is_counted: impl Fn(&BTreeTable, &ForeignKey) -> bool,
    ) -> Result<Step, Error> {
        let defer = |value| {
            self.change(Change {
                name: settings::DEFER_FOREIGN_KEYS,
                value,
            });
        };
        let version = || self.connection.current_schema().schema_version;
        let before = version();
        let mut counted = dialect::take_counted_foreign_keys(&self.client, &is_counted)?;
        defer(defer_pragma::FOR_RETRY);
        let is_hidden = |child: &BTreeTable, key: &ForeignKey| {
            dialect::is_passive_key(key) && is_counted(child, key)
        };
        let done =
            dialect::without_temporary_keys(&self.client, is_hidden, || self.advance(statement));
        if done.is_err() {
            statement.inner.reset_best_effort();
        }
        if version() != before {
            // A ROLLBACK has brought back the committed schema.
            counted.clear();
        }
        let restored = dialect::restore_foreign_keys(&self.client);
        let restored = restored.and(dialect::put_back_foreign_keys(&self.connection, counted));
        defer(0);
        let step = done?;
        restored?;
        Ok(step)
    }

    /// Ends a transaction whose foreign keys were checked here, bypassing the engine's check.
    fn end_counted(&self, keeps_changes: bool) -> Result<(), Error> {
        if self.connection.get_auto_commit() {
            return Ok(());
        }
        self.connection.set_foreign_keys_enabled(false);
        let ended = self.connection.execute(match keeps_changes {
            true => "COMMIT",
            false => "ROLLBACK",
        });
        self.connection.set_foreign_keys_enabled(true);
        self.complete_rollback();
        ended.map_err(|error| self.explain_write(error))
    }
}

/// Selects the keys that have one of the tables as their child or parent. Deferred keys count only if a statement `commits`.
fn keys_of(tables: &[String], commits: bool) -> impl Fn(&BTreeTable, &ForeignKey) -> bool {
    move |child, key| {
        let is_end = |it: &String| {
            it.eq_ignore_ascii_case(&child.name) || it.eq_ignore_ascii_case(&key.parent_table)
        };
        (commits || !key.deferred) && tables.iter().any(is_end)
    }
}

/// Returns the error for orphans that the session has found itself.
pub(super) fn violation() -> Error {
    Error::statement(code::CONSTRAINT_FOREIGNKEY, "FOREIGN KEY constraint failed")
}
