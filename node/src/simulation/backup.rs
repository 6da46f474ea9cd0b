//! Point-in-time recovery from the backup of a simulated cluster.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use ferrolite_backup::{Archive, Bucket, Config, Location, Target, Time};
use ferrolite_wal::backend::FaultBackend;

use super::disk::SimDisk;
use super::world::{SeededRandom, SimClock, environment};
use crate::backup::{Backup, Checked, Event};
use crate::error::Error;

/// More bytes than the databases of any simulation take.
const DISK_BYTES: u64 = 1 << 30;

/// The backup in the bucket of a simulated cluster.
#[derive(Debug)]
pub struct SimBackup(Backup);

#[derive(Debug)]
struct StoppedClock;

impl SimClock for StoppedClock {
    fn now_ms(&self) -> u64 {
        0
    }
}

/// Returns backup settings for use with a bucket that the simulator provides.
#[must_use]
pub fn backup_settings() -> Config {
    Config::new(Location::Folder("a bucket".into()))
}

/// The result of a restore.
#[derive(Debug)]
pub struct Restored {
    /// The index and commit time of the last restored entry; `None` if it precedes the snapshot.
    pub last: Option<(u64, Time)>,
    /// The database file; `None` if the database did not exist.
    pub file: Option<Vec<u8>>,
}

impl SimBackup {
    /// Opens the backup and lists its objects.
    ///
    /// # Errors
    /// Returns an error if the bucket fails.
    pub async fn open(bucket: Arc<dyn Bucket>) -> Result<Self, Error> {
        Ok(Self(Backup::in_bucket(&backup_settings(), bucket).await?))
    }

    /// Every history of every cluster, most recently written first.
    #[must_use]
    pub fn archives(&self) -> Vec<&Archive> {
        self.0.catalogue().archives()
    }

    /// Verifies the objects and the chain of one history.
    ///
    /// # Errors
    /// Returns an error if the bucket fails.
    pub async fn check(&self, archive: &Archive) -> Result<Checked, Error> {
        self.0.check_history(archive, &mut |_| {}).await
    }

    /// The most recently written history, if any.
    #[must_use]
    pub fn archive(&self) -> Option<&Archive> {
        self.0.catalogue().archives().first().copied()
    }

    /// Restores a database as it was at `target`.
    ///
    /// # Errors
    /// Returns an error if the backup does not cover the target or is inconsistent.
    pub async fn restore(&self, database: &str, target: Target) -> Result<Restored, Error> {
        let archive = self.archive().ok_or(Error::Unsound("there is no backup"))?;
        self.restore_history(archive, database, target).await
    }

    /// Like [`restore`](Self::restore), from one of the [`archives`](Self::archives).
    ///
    /// # Errors
    /// Returns the same errors as `restore`.
    pub async fn restore_history(
        &self,
        archive: &Archive,
        database: &str,
        target: Target,
    ) -> Result<Restored, Error> {
        let random = Arc::new(SeededRandom::new(0));
        let open = || {
            let capacity = Arc::new(AtomicU64::new(DISK_BYTES));
            let disk = SimDisk::new(PathBuf::from("/restored"), FaultBackend::new(), capacity);
            Ok(environment(
                disk,
                Arc::new(StoppedClock),
                Arc::clone(&random),
            ))
        };
        let mut tell = |_: Event<'_>| {};
        let rebuilt = self
            .0
            .restore_in(archive, Some(database), target, open, &mut tell);
        let rebuilt = rebuilt.await?;
        let has = rebuilt.databases.iter().any(|found| found.name == database);
        Ok(Restored {
            last: rebuilt.last,
            file: has.then(|| rebuilt.pages(database)).transpose()?,
        })
    }
}
