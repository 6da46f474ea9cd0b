//! Reopens one database after its engine has failed. Other databases are not affected.
//!
//! An engine opens only on a complete file, and the pages that the failed engine had committed are still in the log. So the leader
//! does for one database what a new leader does for all:
//!
//! 1. It closes the engine, which ends the database's open transactions. The database stays in the registry, so that no checkpoint
//!    counts its pages as written.
//! 2. It waits until every transaction that the engine had submitted is committed and applied. Their clients are answered as usual.
//! 3. It takes the database out of the registry and has its pages written into the file. Then clients can open it again.
//!
//! On a follower, closing the engine is enough: the next stale read brings the file up to date.

use std::sync::Arc;

use super::Replica;
use crate::databases::checkpoint::Job;
use crate::databases::live::LiveDatabase;

impl Replica {
    pub(super) fn engine_failed(&mut self, database: Arc<LiveDatabase>, reason: &str) {
        log::error!(
            database = database.name,
            reason;
            "the SQL engine failed; reopening the database"
        );
        self.node.following.close_engine(&database);
        // Leadership may have ended, or another session may have reported the same failure.
        if let Some(leadership) = &mut self.leadership
            && self.node.registry.suspend(&database)
        {
            leadership.begun.remove(&database.name);
            leadership.failed.push(database);
            self.reopen_failed();
        }
    }

    /// Schedules the redo of the failed databases whose transactions are all applied.
    pub(super) fn reopen_failed(&mut self) {
        let Some(leadership) = self.leadership.as_mut().filter(|it| !it.failed.is_empty()) else {
            return;
        };
        let (waiting, settled): (Vec<_>, Vec<_>) = std::mem::take(&mut leadership.failed)
            .into_iter()
            .partition(|database| leadership.awaits(&database.name));
        leadership.failed = waiting;
        for database in settled {
            // Otherwise an import or a new leadership has taken care of the file.
            if self.node.registry.remove_suspended(&database) {
                let job = Job::RedoOne {
                    name: database.name.clone(),
                    to: self.applied,
                    token: self.requests.token(),
                };
                self.send_job(job);
            }
        }
    }
}
