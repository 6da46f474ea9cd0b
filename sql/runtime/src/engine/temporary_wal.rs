//! Checkpoints the WAL of a session's temporary tables.
//!
//! The engine never does, so each write would take more disk space until the session ends, however small the tables are.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use ferrolite_sql_bytecode::Program;
use ferrolite_sql_bytecode::pagers::pager_of;
use limbo_core::{CheckpointMode, Connection, Pager, Result, SyncMode, TEMP_DB_ID};
use parking_lot::Mutex;

/// A WAL with more frames is emptied.
const MAX_FRAMES: u64 = 1000;

/// The WAL of one connection's temporary database.
#[derive(Default)]
pub struct TemporaryWal {
    /// Weak, so that the files are closed before the engine removes them.
    pager: Mutex<Weak<Pager>>,
    is_used: AtomicBool,
}

impl TemporaryWal {
    /// Runs before `program` writes. From the first write to the temporary database on, all are covered.
    pub fn writing(&self, program: &Program) -> Result<()> {
        let mut databases = program.prepared().write_databases.iter();
        if databases.any(|db| db == TEMP_DB_ID) {
            self.is_used.store(true, Ordering::Relaxed);
            // The engine may have replaced a database that was still empty.
            if let Some(pager) = pager_of(program, TEMP_DB_ID)? {
                *self.pager.lock() = Arc::downgrade(&pager);
            }
        }
        Ok(())
    }

    /// Empties the WAL if it is large. Runs between transactions, and does nothing while a statement has open cursors.
    #[inline]
    pub fn limit(&self, connection: &Connection) {
        if !self.is_used.load(Ordering::Relaxed) || connection.has_active_root_statement() {
            return;
        }
        let pager = self.pager.lock().upgrade();
        let Some(pager) = pager.filter(|pager| !pager.holds_read_lock()) else {
            return;
        };
        let mode = CheckpointMode::Truncate {
            upper_bound_inclusive: None,
        };
        if pager.wal_pos().1 > MAX_FRAMES
            && let Err(error) = pager.blocking_checkpoint(mode, SyncMode::Off)
        {
            log::debug!(error:%; "cannot checkpoint the temporary tables");
        }
    }
}
