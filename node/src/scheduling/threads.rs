//! The threads that run SQL, planned within the limits of the process.
//!
//! `ulimit -u` and a cgroup limit their number, and `ulimit -d` and `-v` count their whole stacks. Under a tight limit, all
//! threads start with the node and stay. Then none can fail to start under load, or take memory that a statement counts on.

use std::ops::RangeInclusive;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use ferrolite_sql::Host;
use parking_lot::RwLock;
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use super::erased::Outcome;
use crate::options::Options;
use crate::sys::memory::{Machine, mapping_limit};
use crate::sys::process::max_threads;

/// The engine recurses for each level of a statement, which needs up to 5 MiB, and for each level of a cascade.
const STACK_BYTES: RangeInclusive<u64> = 16 << 20..=64 << 20;
/// Below this limit, stacks are only as large as a cascade of SQLite's 1,000 levels needs.
const TINY_MAPPING_BYTES: u64 = 256 << 20;
const TINY_STACK_BYTES: u64 = 13 << 20;
/// A worker keeps up to half of this resident, in its stack and in the engine's buffers.
const WORKER_BYTES: u64 = 4 << 20;
/// The stacks take about this fraction of a limit that counts them.
const STACKS_FRACTION: u64 = 4;
/// The threads that run no SQL: those of the program, the replica, the disk and the backup, and a few transient ones.
const OTHER_THREADS: u64 = 14;
/// The least are two for queries, so that one endless query blocks no other, and one for all other work.
const WORKERS: RangeInclusive<usize> = 3..=512;
/// Under a lower limit for mappings, the memory account's reserve could not absorb further stacks.
const TIGHT_MAPPING_BYTES: u64 = 512 << 20;
pub(super) const SMALL_NODE_BYTES: u64 = 512 << 20;
const TIGHT_THREADS: u64 = 64;
/// How long an idle worker stays on a small node, or if its whole stack counts against a limit.
const SHORT_KEEP_ALIVE: Duration = Duration::from_millis(200);
/// The time between two attempts to start the only worker.
const SPAWN_PAUSE: Duration = Duration::from_secs(1);

/// See the [module](self).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ThreadPlan {
    /// The threads that serve sockets and run short statements.
    pub(crate) network: usize,
    /// The most threads for work that may block.
    pub(crate) workers: usize,
    /// How long an idle worker stays, if not for the runtime's default.
    keep_alive: Option<Duration>,
}

/// The stack of a thread that runs SQL. Only the used part takes memory.
pub(crate) fn sql_stack_bytes() -> usize {
    usize::try_from(stack_bytes(mapping_limit().unwrap_or(u64::MAX))).unwrap_or(usize::MAX)
}

fn stack_bytes(mapping_bytes: u64) -> u64 {
    if mapping_bytes < TINY_MAPPING_BYTES {
        return TINY_STACK_BYTES;
    }
    (mapping_bytes / 128).clamp(*STACK_BYTES.start(), *STACK_BYTES.end())
}

impl ThreadPlan {
    /// The plan for a node in this process.
    pub(crate) fn new(options: &Options) -> Self {
        let measured = Machine::new().memory().map(|it| it.total_bytes);
        let memory_bytes = measured
            .into_iter()
            .chain(options.memory_bytes)
            .min()
            .unwrap_or(u64::MAX);
        Self::within(
            options.network_threads,
            memory_bytes,
            mapping_limit(),
            max_threads(),
        )
    }

    fn within(
        network: usize,
        memory_bytes: u64,
        mapping_bytes: Option<u64>,
        threads: Option<u64>,
    ) -> Self {
        let (bytes, threads) = (
            mapping_bytes.unwrap_or(u64::MAX),
            threads.unwrap_or(u64::MAX),
        );
        let stacks = bytes / STACKS_FRACTION / stack_bytes(bytes) + 1;
        let all = stacks.min(threads.saturating_sub(OTHER_THREADS));
        let all = usize::try_from(all).unwrap_or(usize::MAX);
        let network = network.min(all.saturating_mul(2) / 5).max(1);
        let is_tight =
            mapping_bytes.map_or(threads <= TIGHT_THREADS, |it| it < TIGHT_MAPPING_BYTES);
        Self {
            network,
            workers: all
                .saturating_sub(network)
                .min(usize::try_from(memory_bytes / WORKER_BYTES).unwrap_or(usize::MAX))
                .clamp(*WORKERS.start(), *WORKERS.end()),
            keep_alive: match is_tight {
                true => Some(Duration::MAX),
                false => (mapping_bytes.is_some() || memory_bytes < SMALL_NODE_BYTES)
                    .then_some(SHORT_KEEP_ALIVE),
            },
        }
    }

    /// Starts a runtime with these threads.
    pub(crate) fn start(self) -> std::io::Result<Runtime> {
        let mut builder = Builder::new_multi_thread();
        builder
            .worker_threads(self.network)
            .max_blocking_threads(self.workers)
            .thread_name("ferrolite-net")
            .thread_stack_size(sql_stack_bytes())
            .enable_all();
        if let Some(keep_alive) = self.keep_alive {
            builder.thread_keep_alive(keep_alive);
        }
        let start = || {
            let runtime = builder.build()?;
            if self.keep_alive == Some(Duration::MAX) {
                // Each job keeps its thread busy, so that the next one starts another.
                let gate = Arc::new(RwLock::new(()));
                let _closed = gate.write();
                for gate in std::iter::repeat_n(Arc::clone(&gate), self.workers) {
                    runtime.spawn_blocking(move || drop(gate.read()));
                }
            }
            Ok(runtime)
        };
        // The runtime panics if the system refuses a thread.
        catch_unwind(AssertUnwindSafe(start)).unwrap_or_else(|_| {
            let message = "the system has refused a thread; raise `ulimit -u`, `ulimit -d` or the cgroup's pids.max";
            Err(std::io::Error::other(message))
        })
    }
}

/// Runs `work` on a worker of the current runtime. Returns `None` if the runtime stops first.
pub(crate) async fn run_on_worker(
    work: Box<dyn FnOnce() -> Outcome + Send>,
) -> Option<std::thread::Result<Outcome>> {
    let (done, outcome) = oneshot::channel();
    let mut has_worker = submit(Box::new(move || {
        drop(done.send(catch_unwind(AssertUnwindSafe(work))))
    }));
    while !has_worker && outcome.is_empty() {
        Box::pin(tokio::time::sleep(SPAWN_PAUSE)).await;
        has_worker = submit(Box::new(|| ()));
    }
    outcome.await.ok()
}

/// Returns false if there is no worker and the system refuses one. The runtime then panics, but keeps the job queued.
fn submit(job: Box<dyn FnOnce() + Send>) -> bool {
    catch_unwind(AssertUnwindSafe(|| tokio::task::spawn_blocking(job))).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The figures in `docs/limits.md`, on a machine with many processors.
    #[test]
    fn threads_follow_the_limits() {
        let threads = |mib: Option<u64>, threads| {
            let plan = ThreadPlan::within(64, u64::MAX, mib.map(|it| it << 20), threads);
            (plan.network, plan.workers)
        };
        assert_eq!(threads(None, None), (64, 512));
        assert_eq!(threads(None, Some(24)), (4, 6));
        assert_eq!(threads(Some(128), None), (1, 3));
        assert_eq!(threads(Some(256), Some(24)), (2, 3));
        assert_eq!(threads(Some(1024), None), (6, 11));
        assert_eq!(ThreadPlan::within(2, 128 << 20, None, None).workers, 32);
    }
}
