//! Upgrade of a read transaction to a write transaction after a checkpoint.
//!
//! The engine upgrades a read transaction only if the state of its WAL is unchanged, and that state includes the
//! checkpoint's position. It therefore reports `SQLITE_BUSY_SNAPSHOT` after a checkpoint, as if another session had
//! committed. If no session has, the current snapshot has the same content as the transaction's, so the session
//! switches to it and runs the statement again.

use ferrolite_sql_runtime::error::Error;

use super::{Session, Statement, Step};

impl Session {
    /// Runs a write again if a checkpoint caused its `error`. The session holds the write lock, so there are no new frames, and each
    /// further attempt requires that a checkpoint has advanced.
    #[cold]
    pub(super) fn retry_after_checkpoint(
        &self,
        statement: &mut Statement,
        mut error: Error,
    ) -> Result<Step, Error> {
        let mut last_position = None;
        while error.is_busy() && !self.transaction.is_lost() {
            let position = self.connection.get_pager().wal_backfill_frame();
            if last_position.replace(position) == Some(position) || !self.reopen_snapshot() {
                break;
            }
            match self.step_admitted(statement, true) {
                Err(again) => error = again,
                stepped => return stepped,
            }
        }
        Err(error)
    }

    /// Whether no other session has committed since the snapshot was taken. The session holds the write lock.
    pub(super) fn has_newest_snapshot(&self) -> bool {
        let (pager, view) = (self.connection.get_pager(), self.database.view());
        // Other sessions submit their frames before they release the write lock. The WAL cannot restart while it has a reader.
        let submitted_frames = || view.frame_count().saturating_sub(view.staged_frames());
        pager.holds_write_lock() || pager.wal_pos().1 >= submitted_frames()
    }

    /// Replaces the snapshot with the current one, if both have the same content. Returns whether the session can now write.
    fn reopen_snapshot(&self) -> bool {
        let pager = self.connection.get_pager();
        if !pager.holds_read_lock() {
            return true;
        }
        // A new snapshot empties the page cache, which would end the cursors of a query that is still open.
        let is_in_use = pager.holds_write_lock() || self.connection.has_active_root_statement();
        if is_in_use || !self.has_newest_snapshot() {
            return false;
        }
        pager.end_read_tx();
        let renewed = pager.begin_read_tx().is_ok();
        if !renewed {
            self.abort_transaction();
        }
        renewed
    }
}
