//! `last_insert_rowid()`, `changes()` and `total_changes()`, and the corrections of the last two after a statement.
//!
//! In SQLite only INSERT, UPDATE and DELETE set these counters. The engine also sets them in CREATE INDEX, and in the
//! statements that the session runs for its own bookkeeping.

use ferrolite_sql_runtime::error::{Error, code};

use super::{Session, Statement};

/// The values of `last_insert_rowid()`, `changes()` and `total_changes()`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// The rowid of the last insert.
    pub last_insert_rowid: i64,
    /// The rows that the last INSERT, UPDATE or DELETE has changed itself.
    pub changes: i64,
    /// The rows that all statements and their triggers have changed.
    pub total_changes: i64,
}

impl Session {
    /// Returns the counters.
    #[must_use]
    pub fn counters(&self) -> Counters {
        Counters {
            last_insert_rowid: self.last_insert_rowid(),
            changes: self.changes(),
            total_changes: self.total_changes(),
        }
    }

    /// Sets the counters, in order to run a statement for another session, or after another session has run one.
    pub fn set_counters(&self, counters: Counters) {
        self.set_last_rowid(counters.last_insert_rowid);
        self.set_changes(counters.changes, counters.total_changes);
    }

    pub(super) fn set_last_rowid(&self, rowid: i64) {
        // Only the allocation of two values can fail.
        if rowid != self.last_insert_rowid()
            && let Err(error) = self.last_rowid.set(&self.connection, rowid)
        {
            log::error!(error:%; "the last rowid of a session could not be set");
        }
    }

    /// Like [`set_counters`](Self::set_counters).
    ///
    /// # Errors
    /// Returns the engine's error if the rowid cannot be set.
    pub fn restore_counters(&self, rowid: i64, changes: i64, total: i64) -> Result<(), Error> {
        self.set_changes(changes, total);
        Ok(self.last_rowid.set(&self.connection, rowid)?)
    }

    /// Sets `changes()` alone.
    pub fn restore_changes(&self, changes: i64) {
        self.connection.set_changes(changes);
    }

    pub(super) fn set_changes(&self, changes: i64, total: i64) {
        self.connection.set_changes(changes);
        self.client.total_changes.set(&self.connection, total);
    }

    /// Returns the rowid of the session's last successful insert.
    #[must_use]
    pub fn last_insert_rowid(&self) -> i64 {
        self.connection.last_insert_rowid()
    }

    /// Returns the number of rows that all INSERT, UPDATE and DELETE statements of the session have changed.
    #[must_use]
    pub fn total_changes(&self) -> i64 {
        self.client.total_changes.get(&self.connection)
    }

    /// Returns the number of rows that the last INSERT, UPDATE or DELETE changed.
    #[must_use]
    pub fn changes(&self) -> i64 {
        self.connection.changes()
    }

    /// Runs `act`, whose changes the client's counters must not include.
    pub(super) fn uncounted<T>(&self, act: impl FnOnce() -> T) -> T {
        let (changes, total) = (self.changes(), self.total_changes());
        let result = act();
        self.set_changes(changes, total);
        result
    }

    /// Sets the counters after a statement has failed. They include only the rows that OR FAIL has kept.
    pub(super) fn count_failed(&self, statement: &Statement, error: &Error) {
        // A stopped statement may be run again, so it leaves the counters as they were.
        if !statement.changes_rows() || self.stop().is_some() || *error == Error::AllowanceExceeded
        {
            return;
        }
        let may_keep =
            error.code() & 0xff == code::CONSTRAINT && error.code() != code::CONSTRAINT_FOREIGNKEY;
        let kept = if may_keep { self.changes() } else { 0 };
        // The engine adds the kept rows to its total only if it commits them itself.
        let total = statement.counters.total_changes + kept;
        self.set_changes(kept, total.max(self.total_changes()));
    }
}
