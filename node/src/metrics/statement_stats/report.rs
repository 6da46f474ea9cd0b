//! The statistics as the HTTP API reports them.

use std::sync::atomic::Ordering::Relaxed;

use ferrolite_http::StatementStats;

use super::{Entry, StatementTable};

impl StatementTable {
    /// For each database, the statements with the most total time in sessions without attached databases.
    pub(crate) fn top(&self) -> Vec<StatementStats> {
        self.top_entries(false).iter().map(|it| it.read()).collect()
    }

    /// The same for the other sessions, with the names of their attached databases.
    pub(crate) fn top_attached(&self) -> Vec<(StatementStats, Vec<String>)> {
        let top = self.top_entries(true).into_iter();
        top.map(|it| (it.read(), it.attached.names().to_vec()))
            .collect()
    }
}

impl Entry {
    fn read(&self) -> StatementStats {
        StatementStats {
            database: self.database.clone(),
            id: self.id(),
            sql: self.statement.text.clone(),
            calls: self.calls.load(Relaxed),
            errors: self.errors.load(Relaxed),
            total_micros: self.total_nanos.load(Relaxed) / 1000,
            max_micros: self.max_nanos.load(Relaxed) / 1000,
            rows_read: self.rows_read.load(Relaxed),
            scans: self.scans.load(Relaxed),
        }
    }
}
