//! A statement may hurt a foreign key, as long as that is whole when the statement ends.
//!
//! ```sql
//! CREATE TABLE tree(id INTEGER PRIMARY KEY, parent REFERENCES tree(id));
//! DELETE FROM tree;                           -- parents go before their children do
//! ```
//!
//! SQLite counts what hurts a key and what mends it, up to the end of the statement. The engine does so for deferred keys alone; by
//! others such a statement fails. So where one row may have mended what another has hurt, a statement that has failed by its foreign keys
//! is run again with all keys deferred. It stands if there are no more rows without parents than before it.
//!
//! For deferred keys the engine counts up to the COMMIT, and by an index one child only, however many there are. So before a COMMIT the
//! parents that [have left some](dialect) are looked up, and after one that fails for its children these are counted.

use limbo_core::schema::{BTreeTable, ForeignKey};

use super::{Session, Statement, Step};
use crate::dialect;
use crate::error::{Error, code};
use crate::guard::Kind;
use crate::pragma::{Change, catalog, foreign_key_check};

impl Session {
    /// Commits the open transaction, if no children are left without parents.
    pub(super) fn commit(&self, statement: &mut Statement) -> Result<Step, Error> {
        self.check_pending_keys()?;
        match self.advance(statement) {
            Err(error) if error.code() == code::CONSTRAINT_FOREIGNKEY => {
                self.commit_anyway(statement, error)
            }
            done => done,
        }
    }

    /// Fails if the open transaction would leave children without parents, which the engine may not have counted.
    pub(super) fn check_pending_keys(&self) -> Result<(), Error> {
        if !self.connection.foreign_keys_enabled() {
            return Ok(());
        }
        let owed = self.client.owed.has_orphans(&self.connection);
        let owed = owed.map_err(|error| self.explain_write(error))?;
        // Those that are found may have been there before.
        if owed == Some(false) || !self.has_new_orphans()? {
            return Ok(());
        }
        Err(Error::statement(
            code::CONSTRAINT_FOREIGNKEY,
            "FOREIGN KEY constraint failed",
        ))
    }

    /// Commits what the engine has refused to commit, if it has counted too many children.
    fn commit_anyway(&self, statement: &mut Statement, error: Error) -> Result<Step, Error> {
        if self.connection.get_auto_commit() || self.has_new_orphans()? {
            return Err(error);
        }
        statement.inner.reset_best_effort();
        self.end_counted(true)?;
        Ok(Step::Done)
    }

    /// Whether the open transaction leaves more children without parents than there were, by keys that are deferred.
    fn has_new_orphans(&self) -> Result<bool, Error> {
        let are_all = self.client.is_on(catalog::DEFER_FOREIGN_KEYS);
        let count = |session: &Self| {
            let counted =
                foreign_key_check::count(&session.connection, |_, key| are_all || key.deferred);
            counted.map_err(|error| self.explain_write(error))
        };
        let left = count(self)?;
        // Others see what was committed.
        Ok(left > 0 && left > count(&self.database.connect()?)?)
    }

    /// A child whose deferred key is a word cannot have a parent whose key is a number. The engine fails when it looks for that, because the
    /// child is deleted. So it is not to look.
    fn delete(&self, statement: &mut Statement, error: Error) -> Result<Step, Error> {
        let deleted = dialect::deleted_from(&self.client, statement.inner.get_sql());
        let has_deferred = |table: &BTreeTable| table.foreign_keys.iter().any(|key| key.deferred);
        let Some((table, is_temporary)) = deleted.filter(|(table, _)| has_deferred(table)) else {
            return Err(error);
        };
        statement.inner.reset_best_effort();
        if !is_temporary {
            let delete = || self.advance(statement);
            return dialect::without_deferred_keys(&self.client, &table.name, delete)?;
        }
        let is_hidden = |child: &BTreeTable, key: &ForeignKey| {
            child.name == table.name
                && key.deferred
                && !key.parent_table.eq_ignore_ascii_case(&table.name)
        };
        dialect::without_temporary_keys(&self.client, is_hidden, || self.advance(statement))
    }

    /// What becomes of a statement that has failed with `error`, and is undone.
    pub(super) fn retry_failed(
        &self,
        statement: &mut Statement,
        error: Error,
    ) -> Result<Step, Error> {
        if statement.kind == Kind::Change && error.code() & 0xff == code::MISMATCH {
            return self.delete(statement, error);
        }
        if statement.kind == Kind::Control && error.code() == code::CONSTRAINT_FOREIGNKEY {
            // RELEASE of the savepoint that has begun the transaction.
            return self.commit_anyway(statement, error);
        }
        if !statement.changes_rows()
            || error.code() != code::CONSTRAINT_FOREIGNKEY
            || self.client.is_on(catalog::DEFER_FOREIGN_KEYS)
            // Its rows would be given away before it is known whether it stands.
            || statement.inner.num_columns() > 0
        {
            return Err(error);
        }
        let Some(tables) = dialect::may_mend(&self.client, statement.inner.get_sql()) else {
            return Err(error);
        };
        statement.inner.reset_best_effort();
        let is_autocommit = self.connection.get_auto_commit();
        let is_asked = |child: &BTreeTable, key: &ForeignKey| {
            let mut tables = tables.iter();
            let is_touched = tables.any(|table| {
                table.eq_ignore_ascii_case(&child.name)
                    || table.eq_ignore_ascii_case(&key.parent_table)
            });
            is_touched && (is_autocommit || !key.deferred)
        };
        if is_autocommit {
            let begun = self.connection.execute("BEGIN IMMEDIATE");
            begun.map_err(|error| self.explain_write(error))?;
        }
        let checked = self.run_counted(statement, error, is_asked);
        let changes = self.connection.changes();
        let ended = match is_autocommit {
            true => self.end_counted(checked.is_ok()),
            false => Ok(()),
        };
        if is_autocommit && ended.is_err() {
            self.end_in_engine();
        }
        checked.and(ended)?;
        self.connection.set_changes(changes);
        Ok(Step::Done)
    }

    /// Runs a statement in a transaction with all keys deferred, and undoes it if it leaves more children without parents by the keys
    /// that are asked for. Then `error` is the result.
    fn run_counted(
        &self,
        statement: &mut Statement,
        error: Error,
        is_asked: impl Fn(&BTreeTable, &ForeignKey) -> bool,
    ) -> Result<(), Error> {
        let run = |sql: &str| {
            let ran = self.connection.execute(sql);
            ran.map_err(|error| self.explain_write(error))
        };
        let orphans = || {
            let counted = foreign_key_check::count(&self.connection, &is_asked);
            counted.map_err(|error| self.explain_write(error))
        };
        run("SAVEPOINT ferrolite_mend")?;
        let retry_failed = || {
            self.run_deferred(statement, &is_asked)?;
            let left = orphans()?;
            if left > 0 {
                // There may have been some before: nobody has asked for them while keys were not enforced.
                run("ROLLBACK TO ferrolite_mend")?;
                if left > orphans()? {
                    return Err(error);
                }
                statement.inner.reset()?;
                self.run_deferred(statement, &is_asked)?;
            }
            Ok(())
        };
        let checked: Result<(), Error> = retry_failed();
        let changes = self.connection.changes();
        if self.connection.get_auto_commit() {
            // The engine has ended the transaction.
            return checked;
        }
        if checked.is_err() {
            statement.inner.reset_best_effort();
            run("ROLLBACK TO ferrolite_mend")?;
        }
        run("RELEASE ferrolite_mend")?;
        self.connection.set_changes(changes);
        checked
    }

    fn run_deferred(
        &self,
        statement: &mut Statement,
        is_counted: impl Fn(&BTreeTable, &ForeignKey) -> bool,
    ) -> Result<(), Error> {
        let defer = |value| {
            self.change(Change {
                name: catalog::DEFER_FOREIGN_KEYS,
                value,
            });
        };
        let counted = dialect::take_counted_foreign_keys(&self.client, &is_counted)?;
        defer(1);
        let is_hidden = |child: &BTreeTable, key: &ForeignKey| {
            dialect::is_passive_key(key) && is_counted(child, key)
        };
        let done =
            dialect::without_temporary_keys(&self.client, is_hidden, || self.advance(statement));
        if done.is_err() {
            statement.inner.reset_best_effort();
        }
        let restored = dialect::restore_foreign_keys(&self.client);
        let restored = restored.and(dialect::put_back_foreign_keys(&self.client, counted));
        defer(0);
        done?;
        Ok(restored?)
    }

    /// Ends a transaction in which foreign keys were counted, so that the engine need not.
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
