//! The statistics as the HTTP API reports them.

use std::cmp::Reverse;
use std::sync::atomic::Ordering::Relaxed;

use ferrolite_http::StatementStats;

use super::{Entry, StatementTable};

impl StatementTable {
    /// For each database, the statements with the most total time.
    pub(crate) fn top(&self) -> Vec<StatementStats> {
        let mut top = Vec::new();
        for entries in self.state.read().databases.values() {
            let mut called: Vec<_> = entries
                .values()
                .filter(|entry| entry.calls.load(Relaxed) > 0)
                .collect();
            called.sort_by_cached_key(|entry| Reverse(entry.total_nanos.load(Relaxed)));
            top.extend(called.into_iter().take(StatementStats::LISTED).cloned());
        }
        top.iter().map(|entry| entry.read()).collect()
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
