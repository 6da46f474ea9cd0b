//! A session's `total_changes()`, which cannot be set in the engine.

use std::sync::atomic::{AtomicI64, Ordering};

use limbo_core::Connection;

/// The difference between the session's count and the engine's.
#[derive(Debug, Default)]
pub struct TotalChanges(AtomicI64);

impl TotalChanges {
    pub fn get(&self, connection: &Connection) -> i64 {
        connection.total_changes() + self.0.load(Ordering::Relaxed)
    }

    pub fn set(&self, connection: &Connection, total: i64) {
        self.0
            .store(total - connection.total_changes(), Ordering::Relaxed);
    }
}
