//! The `rows_affected` of schema changes.
//!
//! rqlite reports `sqlite3_changes` of its only write connection, so a CREATE, ALTER or DROP repeats the count of the last
//! INSERT, UPDATE or DELETE, even from an earlier request. Sessions end with their request here, so the leader remembers
//! the count. It does so for each sender, so that no user observes another's writes.

use std::collections::VecDeque;

use ferrolite_sql_text::{classify, statements};
use parking_lot::Mutex;

use crate::access::permit::Permit;
use crate::node::ExecSummary;

/// Maximum number of remembered counts. The oldest is forgotten first.
const CAPACITY: usize = 256;

/// The number of rows that the last INSERT, UPDATE or DELETE changed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct ChangeCount(u64);

impl ChangeCount {
    /// Accounts for the first statement in `sql`, and returns its outcome as rqlite reports it.
    pub(super) fn report(&mut self, sql: &str, mut done: ExecSummary) -> ExecSummary {
        if done.changes != 0 || self.0 == 0 {
            self.0 = done.changes;
            return done;
        }
        let kind = classify(statements(sql).next().unwrap_or_default());
        if kind.counts_changes {
            self.0 = 0;
        } else if kind.changes_schema {
            done.changes = self.0;
        }
        done
    }
}

/// The latest count for each database and sender, newest first. An `LruCache` would need more code, for its key.
#[derive(Default)]
pub(super) struct ChangeCounts(Mutex<VecDeque<(String, Permit, ChangeCount)>>);

impl ChangeCounts {
    pub(super) fn get(&self, database: &str, permit: &Permit) -> ChangeCount {
        let counts = self.0.lock();
        let found = counts
            .iter()
            .find(|(name, sender, _)| name == database && sender.has_sender_of(permit));
        found.map(|(.., count)| *count).unwrap_or_default()
    }

    pub(super) fn set(&self, database: String, permit: Permit, count: ChangeCount) {
        let mut counts = self.0.lock();
        counts.retain(|(name, sender, _)| *name != database || !sender.has_sender_of(&permit));
        counts.push_front((database, permit, count));
        counts.truncate(CAPACITY);
    }
}
