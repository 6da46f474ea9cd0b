//! Corrections to `changes()` and `total_changes()` after a statement.
//!
//! In SQLite only INSERT, UPDATE and DELETE set these counters. The engine also sets them in CREATE INDEX, and in the
//! statements that the session runs for its own bookkeeping.

use ferrolite_sql_runtime::error::{Error, code};

use super::{Session, Statement};

impl Session {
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
