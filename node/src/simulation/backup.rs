//! Any moment of a simulated cluster, out of its backup.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use ferrolite_backup::{Archive, Bucket, Config, Place, Target, Time};
use ferrolite_wal::backend::FaultBackend;
use tokio::time::Instant;

use super::disk::SimDisk;
use super::world::{EngineWorld, NodeClock, SeededRandom, SimClock};
use crate::backup::{Backup, Checked, Event};
use crate::environment::{Engine, Environment, Random, Workers};
use crate::error::Error;

/// More than any simulation has in its databases.
const PLENTY: u64 = 1 << 30;

/// What the bucket of a simulated cluster holds.
#[derive(Debug)]
pub struct SimBackup(Backup);

#[derive(Debug)]
struct NoTime;

impl SimClock for NoTime {
    fn now_ms(&self) -> u64 {
        0
    }
}

/// Settings with a bucket that is given.
#[must_use]
pub fn backup_settings() -> Config {
    Config::new(Place::Folder("a bucket".into()))
}

/// What a backup has brought back.
#[derive(Debug)]
pub struct Restored {
    /// The last entry of the log that it has, and when that was committed; `None` if that was before the snapshot.
    pub last: Option<(u64, Time)>,
    /// The database; `None` if there was none.
    pub file: Option<Vec<u8>>,
}

impl SimBackup {
    /// Lists it.
    ///
    /// # Errors
    /// When the bucket fails.
    pub async fn open(bucket: Arc<dyn Bucket>) -> Result<Self, Error> {
        Ok(Self(Backup::in_bucket(&backup_settings(), bucket).await?))
    }

    /// Every history of every cluster, the one that was written to last first.
    #[must_use]
    pub fn archives(&self) -> Vec<&Archive> {
        self.0.catalogue().archives()
    }

    /// Verifies the objects and the chain of one of them.
    ///
    /// # Errors
    /// When the bucket fails.
    pub async fn check(&self, archive: &Archive) -> Result<Checked, Error> {
        self.0.check_history(archive, &mut |_| {}).await
    }

    /// The history that was written to last; nothing if there is none.
    #[must_use]
    pub fn archive(&self) -> Option<&Archive> {
        self.0.catalogue().archives().first().copied()
    }

    /// A database as it was at `target`.
    ///
    /// # Errors
    /// When the backup does not have it, or has something that makes no sense.
    pub async fn restore(&self, database: &str, target: Target) -> Result<Restored, Error> {
        let archive = self.archive().ok_or(Error::Unsound("there is no backup"))?;
        self.restore_history(archive, database, target).await
    }

    /// The same from one of the [`archives`](Self::archives).
    ///
    /// # Errors
    /// As [`restore`](Self::restore).
    pub async fn restore_history(
        &self,
        archive: &Archive,
        database: &str,
        target: Target,
    ) -> Result<Restored, Error> {
        let random = Arc::new(SeededRandom::new(0));
        let environment = || {
            Ok(Environment {
                disk: Arc::new(SimDisk::new(
                    PathBuf::from("/restored"),
                    FaultBackend::new(),
                    Arc::new(AtomicU64::new(PLENTY)),
                )),
                clock: Arc::new(NodeClock(Arc::new(NoTime))),
                random: Arc::clone(&random) as Arc<dyn Random>,
                engine: Some(Engine(Arc::new(EngineWorld {
                    random: Arc::clone(&random),
                    start: Instant::now(),
                    clock: Arc::new(NoTime),
                }))),
                workers: Workers::Caller,
            })
        };
        let mut tell = |_: Event<'_>| {};
        let rebuilt = self
            .0
            .restore_in(archive, Some(database), target, environment, &mut tell);
        let rebuilt = rebuilt.await?;
        let has = rebuilt.databases.iter().any(|found| found.name == database);
        Ok(Restored {
            last: rebuilt.last,
            file: has.then(|| rebuilt.pages(database)).transpose()?,
        })
    }
}
