//! The node's environment: disk, clock, random numbers and worker threads.
//!
//! These are a replica's only sources of nondeterminism: the same events at the same times, with the same random
//! numbers and the same disk results, produce the same messages and the same bytes. In production they come from the
//! operating system ([`Environment::system`]). The simulator supplies its own, to run many nodes on one thread.

pub(crate) mod data_directory;
#[cfg(feature = "encryption")]
pub mod encryption;
#[cfg(not(feature = "encryption"))]
#[path = "encryption/disabled.rs"]
pub(crate) mod encryption;
pub(crate) mod lock;
pub(crate) mod machine;
pub(crate) mod monitor;
pub(crate) mod record_file;
pub mod temporary;

use std::fmt;
use std::future::pending;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ferrolite_pager::Directory;
use ferrolite_wal::backend::{Backend, DirBackend, Layer, Location};
use tokio::time::Instant;

use crate::error::Error;
use crate::scheduling::erased::{Outcome, downcast};
use crate::scheduling::threads::run_on_worker;
use crate::sys;

/// The file that identifies the owner of a data directory. If it is missing, the directory was deleted.
pub(crate) const IDENTITY_FILE: &str = "identity";

/// More batches of rows than any result in a simulation has.
const UNBOUNDED_CAPACITY: usize = 1 << 16;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Environment {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) random: Arc<dyn Random>,
    /// The environment of the SQL engine; the system's if `None`.
    pub(crate) engine: Option<Engine>,
    pub(crate) workers: Workers,
}

/// The source of time and random numbers for SQL.
#[derive(Clone)]
pub(crate) struct Engine(pub(crate) Arc<dyn ferrolite_sql::Environment>);

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Engine")
    }
}

/// The capacity of a file system, in bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Space {
    pub(crate) total: u64,
    pub(crate) free: u64,
}

/// A data directory.
pub(crate) trait Disk: fmt::Debug + Send + Sync {
    /// The path, as shown in messages.
    fn path(&self) -> &Path;

    /// The directory itself. It stays locked as long as this value or a subdirectory is held.
    fn root(&self) -> Arc<dyn Backend>;

    /// A subdirectory, created if it does not exist.
    fn part(&self, name: &str) -> Result<Arc<dyn Backend>, Error>;

    /// Like [`part`](Self::part), for files that need not survive a crash.
    fn temporary_part(&self, name: &str) -> Result<Arc<dyn Backend>, Error> {
        self.part(name)
    }

    /// The parent of the directories of database files.
    fn pages(&self) -> Directory;

    /// The layer through which all these files are stored.
    fn layer(&self) -> Layer {
        Layer::default()
    }

    /// The observer of all these files.
    fn monitor(&self) -> Arc<monitor::DiskMonitor> {
        Arc::default()
    }

    /// The open directory, unless it is simulated.
    fn location(&self) -> Option<&Location> {
        None
    }

    /// The total and free space.
    fn space(&self) -> std::io::Result<Space>;
}

/// A node's monotonic clock.
pub(crate) trait Clock: fmt::Debug + Send + Sync {
    /// Milliseconds since the node started, rounded down.
    fn now_ms(&self) -> u64;

    /// Converts a past time of this clock to an `Instant`.
    fn instant(&self, ms: u64) -> Instant;
}

/// A source of random numbers.
pub(crate) trait Random: fmt::Debug + Send + Sync {
    /// Returns the next random number.
    fn next(&self) -> Result<u64, Error>;
}

/// The executor of potentially long-running work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Workers {
    /// Threads that may block.
    Threads,
    /// The caller runs the work inline. The work must not wait, because no other thread could make progress.
    #[cfg(feature = "simulation")]
    Caller,
}

/// The work panicked.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct Panicked(String);

impl From<&(dyn std::any::Any + Send)> for Panicked {
    fn from(panic: &(dyn std::any::Any + Send)) -> Self {
        let message = panic
            .downcast_ref::<String>()
            .map(String::as_str)
            .or_else(|| panic.downcast_ref::<&str>().copied());
        Self(format!(
            "it panicked with the message {:?}",
            message.unwrap_or_default()
        ))
    }
}

impl Workers {
    /// Runs `work` and waits for it. The work completes even if the caller stops waiting. In a node that is stopping,
    /// it does not start and the future stays pending until the node ends, so no client sees a failure.
    pub(crate) async fn run<T: Send + 'static>(
        self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Panicked> {
        self.run_erased(Box::new(|| Box::new(work())))
            .await
            .map(downcast)
    }

    async fn run_erased(
        self,
        work: Box<dyn FnOnce() -> Outcome + Send>,
    ) -> Result<Outcome, Panicked> {
        match self {
            Self::Threads => match run_on_worker(work).await {
                None => pending().await,
                Some(done) => done.map_err(|panic| Panicked::from(&*panic)),
            },
            #[cfg(feature = "simulation")]
            Self::Caller => std::panic::catch_unwind(std::panic::AssertUnwindSafe(work))
                .map_err(|_| Panicked("it panicked".to_owned())),
        }
    }

    /// The capacity for a queue that work fills and its caller drains: `few` if the producer can block, and otherwise
    /// enough for everything.
    pub(crate) fn queue_capacity(self, few: usize) -> usize {
        if self.may_wait() {
            few
        } else {
            UNBOUNDED_CAPACITY
        }
    }

    /// Sends an item to such a queue. The work is interrupted if the receiver is gone.
    pub(crate) fn send<T>(
        self,
        queue: &tokio::sync::mpsc::Sender<T>,
        item: T,
    ) -> Result<(), ferrolite_sql::Error> {
        let sent = if self.may_wait() {
            queue.blocking_send(item).is_ok()
        } else {
            queue.try_send(item).is_ok()
        };
        if sent {
            Ok(())
        } else {
            Err(ferrolite_sql::Error::Interrupted)
        }
    }

    /// Whether work may block.
    pub(crate) fn may_wait(self) -> bool {
        self == Self::Threads
    }
}

impl Environment {
    /// The operating system's environment, with the data directory at `path`, which is created if it does not exist.
    pub(crate) fn system(path: &Path) -> Result<Self, Error> {
        Self::at(&path.into())
    }

    /// Like [`system`](Self::system), for a directory that may be open already.
    pub(crate) fn at(directory: &Location) -> Result<Self, Error> {
        temporary::claim_for_node();
        Ok(Self {
            disk: Arc::new(SystemDisk::open(directory)?),
            clock: Arc::new(SystemClock {
                start: sys::clock::now(),
            }),
            random: Arc::new(SystemRandom),
            engine: None,
            workers: Workers::Threads,
        })
    }
}

#[derive(Debug)]
struct SystemDisk {
    _links: lock::LinkLocks,
    root: DirBackend,
}

impl SystemDisk {
    fn open(directory: &Location) -> Result<Self, Error> {
        let (root, _links) = lock::lock(directory.into())?;
        Ok(Self { _links, root })
    }
}

impl Disk for SystemDisk {
    fn path(&self) -> &Path {
        self.root.path()
    }

    fn root(&self) -> Arc<dyn Backend> {
        Arc::new(self.root.clone())
    }

    fn part(&self, name: &str) -> Result<Arc<dyn Backend>, Error> {
        Ok(Arc::new(self.root.subdirectory(name)?))
    }

    fn pages(&self) -> Directory {
        Directory::at(self.root.location())
    }

    fn location(&self) -> Option<&Location> {
        Some(self.root.location())
    }

    fn space(&self) -> std::io::Result<Space> {
        let ferrolite_wal::backend::Space { total, free, .. } = self.root.location().space()?;
        Ok(Space { total, free })
    }
}

/// The system's [clock](sys::clock).
#[derive(Debug)]
struct SystemClock {
    start: Duration,
}

impl Clock for SystemClock {
    fn now_ms(&self) -> u64 {
        let elapsed = sys::clock::now().saturating_sub(self.start);
        u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
    }

    fn instant(&self, ms: u64) -> Instant {
        let now = Instant::now();
        let ago = sys::clock::now().saturating_sub(self.start + Duration::from_millis(ms));
        now.checked_sub(ago).unwrap_or(now)
    }
}

/// The system's random numbers.
#[derive(Debug)]
pub(crate) struct SystemRandom;

impl Random for SystemRandom {
    fn next(&self) -> Result<u64, Error> {
        getrandom::u64().map_err(|error| Error::NoRandomNumbers(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    /// Clients of a stopping node must not see their statements fail.
    #[test]
    fn work_for_a_node_that_stops_does_not_fail() {
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let network = runtime.handle().clone();
        runtime.shutdown_background();
        let _inside = network.enter();
        let mut work = pin!(Workers::Threads.run(|| ()));
        let polled = work.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        assert!(polled.is_pending());
    }
}
