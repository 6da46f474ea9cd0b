//! The database of `ATTACH ':memory:'`. Like temporary tables, it is in a temporary file behind a page cache, so its
//! size does not count against the node's memory.

use std::sync::Arc;

use ferrolite_pager::ScratchPath;
use ferrolite_sql_runtime::context::SessionContext;
use ferrolite_sql_runtime::engine::scratch_io::ScratchIo;
use ferrolite_sql_runtime::error::Error;
use ferrolite_wal::backend::Layer;
use limbo_core::{CheckpointMode, Database as Engine, SyncMode};
use tempfile::TempDir;

/// The size of the WAL at which it is checkpointed.
const MAX_WAL_BYTES: u64 = 4 << 20;

/// An open private database. Dropping it removes its files.
pub(crate) struct PrivateDatabase {
    pub(crate) companion: Arc<SessionContext>,
    /// The path under which the engine's registry finds the database.
    pub(crate) path: String,
    _directory: TempDir,
}

impl PrivateDatabase {
    pub(crate) fn create(layer: Layer) -> Result<Self, Error> {
        let failed = |error| Error::io(&format!("cannot create a temporary database: {error}"));
        let directory = tempfile::tempdir().map_err(failed)?;
        let path = directory
            .path()
            .join("attached.ferrolite")
            .display()
            .to_string();
        for path in [&path, &format!("{path}-wal")] {
            let path = ScratchPath::new(path.into(), layer.clone());
            path.create().map_err(failed)?;
        }
        let engine = Engine::open(Arc::new(ScratchIo::new(layer)?), &path, super::options())?;
        let connection = ferrolite_sql_dialect::connections::connect(&engine)?;
        connection.set_sync_mode(SyncMode::Off);
        // This writes the first page.
        connection.execute("PRAGMA user_version = 0")?;
        Ok(Self {
            companion: SessionContext::new(connection, Arc::default()),
            path,
            _directory: directory,
        })
    }

    /// Empties the WAL if it is large. The engine never checkpoints an attached database.
    pub(crate) fn limit_wal(&self) {
        let wal = std::fs::metadata(format!("{}-wal", self.path));
        let mode = CheckpointMode::Truncate {
            upper_bound_inclusive: None,
        };
        if wal.is_ok_and(|wal| wal.len() > MAX_WAL_BYTES)
            && let Err(error) = self.companion.connection.checkpoint(mode)
        {
            log::debug!(error:%; "cannot checkpoint a private attached database");
        }
    }
}
