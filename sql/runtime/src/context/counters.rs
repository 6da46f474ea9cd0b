//! Per-session values of `last_insert_rowid()` and `total_changes()`, where they differ from the engine's.

use std::sync::atomic::{AtomicI64, Ordering};

use limbo_core::Connection;
use parking_lot::Mutex;

/// A session's last rowid, if it differs from the engine's.
#[derive(Debug, Default)]
pub struct LastRowid(Mutex<Option<Hidden>>);

#[derive(Debug, Clone, Copy)]
struct Hidden {
    engine: i64,
    real: i64,
}

impl LastRowid {
    /// The session's last rowid.
    pub fn get(&self, connection: &Connection) -> i64 {
        let engine = connection.last_insert_rowid();
        match *self.0.lock() {
            Some(hidden) if hidden.engine == engine => hidden.real,
            _ => engine,
        }
    }

    /// Records that the engine's last rowid belongs to a WITHOUT ROWID table. `real` is the previous last rowid.
    pub fn hide(&self, connection: &Connection, real: i64) {
        let engine = connection.last_insert_rowid();
        *self.0.lock() = (engine != real).then_some(Hidden { engine, real });
    }

    /// Records that the engine's last rowid is correct again.
    pub fn show(&self) {
        *self.0.lock() = None;
    }

    /// Whether the engine's last rowid differs from the session's.
    pub fn is_hidden(&self) -> bool {
        self.0.lock().is_some()
    }
}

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
