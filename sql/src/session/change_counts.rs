//! `last_insert_rowid()`, `changes()` and `total_changes()`, and the corrections of the last two after a statement.
//!
//! In SQLite only INSERT, UPDATE and DELETE set these counters. The engine also sets them in CREATE INDEX, and in the
//! statements that the session runs for its own bookkeeping.

use ferrolite_sql_runtime::engine::reader;
use ferrolite_sql_runtime::error::{Error, code};

use super::{Session, Statement};

impl Session {
    /// Sets the values of `last_insert_rowid()`, `changes()` and `total_changes()`, after other sessions have run
    /// statements on this session's behalf. `rowid` is the last inserted rowid, `changes` the count of the last
    /// statement, and `total` the count since the client connected.
    ///
    /// # Errors
    /// Returns the engine's error if the rowid cannot be set.
    pub fn restore_counters(&self, rowid: i64, changes: i64, total: i64) -> Result<(), Error> {
        let _reader = reader::enter(&self.connection);
        // Inserting a row is the only way to set the engine's last rowid.
        for sql in [
            "CREATE TEMP TABLE IF NOT EXISTS ferrolite_taken_over(rowid INTEGER PRIMARY KEY)",
            &format!("INSERT OR REPLACE INTO temp.ferrolite_taken_over VALUES ({rowid})"),
            "DROP TABLE temp.ferrolite_taken_over",
        ] {
            let run = || {
                let mut statement = self.connection.prepare(sql)?;
                self.temporary_wal.writing(statement.get_program())?;
                statement.run_ignore_rows()
            };
            run().map_err(|error| self.database.explain(error))?;
        }
        self.client.last_rowid.show();
        self.set_counters(changes, total);
        Ok(())
    }

    /// Like [`restore_counters`](Self::restore_counters), for `changes()` alone, which is much quicker.
    pub fn restore_changes(&self, changes: i64) {
        self.connection.set_changes(changes);
    }

    pub(super) fn set_counters(&self, changes: i64, total: i64) {
        self.connection.set_changes(changes);
        self.client.total_changes.set(&self.connection, total);
    }

    /// Returns the rowid of the session's last successful insert.
    #[must_use]
    pub fn last_insert_rowid(&self) -> i64 {
        self.client.last_rowid.get(&self.connection)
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
        self.set_counters(changes, total);
        result
    }

    /// Sets the counters after a statement has failed. They include only the rows that OR FAIL has kept.
    pub(super) fn count_failed(&self, statement: &Statement, error: &Error) {
        // A stopped statement may be run again, so it leaves the counters as they were.
        if !statement.changes_rows() || self.stop().is_some() {
            return;
        }
        let may_keep =
            error.code() & 0xff == code::CONSTRAINT && error.code() != code::CONSTRAINT_FOREIGNKEY;
        let kept = if may_keep { self.changes() } else { 0 };
        // The engine adds the kept rows to its total only if it commits them itself.
        let total = statement.counters.total_changes + kept;
        self.set_counters(kept, total.max(self.total_changes()));
    }
}
