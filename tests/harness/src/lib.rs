//! A test harness for clusters of real processes.
//!
//! - [`Cluster`] manages several nodes.
//! - [`Node`] is a process that can be started, killed, suspended and stopped, with its data directory.
//! - [`Status`] is the state that a node reports.
//! - [`files`] compares and verifies the files of stopped nodes.
//! - [`run_harness`] handles the signals and the exit status of a test program.
//!
//! Every wait has a timeout ([`eventually`]). The harness is used by `tests/cluster`, by `ferrolite-endurance`, and by
//! `ferrolite-chaos`, which `tests/faults/chaos/run` starts with its own networks and disks.

mod cluster;
pub mod files;
mod harness;
mod node;
mod status;

use std::time::{Duration, Instant};

use tokio::time::sleep;

pub use cluster::Cluster;
pub use harness::run_harness;
pub use node::{Memory, Node, Program};
pub use status::Status;

/// The result of an operation whose failure prevents a run.
pub type Result<T, E = Box<dyn std::error::Error + Send + Sync>> = std::result::Result<T, E>;

/// The timeout of every wait. On a machine that is not overloaded, each wait takes a fraction of it.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(120);
/// The first polling interval. It grows with the wait, because each poll takes processor time from the nodes.
const POLL: Duration = Duration::from_millis(10);

/// Returns how often a random test repeats: `full` times if `FERROLITE_FULL_TESTS` is set, as in CI.
pub fn repetitions<T>(quick: T, full: T) -> T {
    std::env::var_os("FERROLITE_FULL_TESTS").map_or(quick, |_| full)
}

/// Calls `poll` until it returns a value.
///
/// # Errors
/// Returns the error of `poll`, or an error after [`WAIT_TIMEOUT`].
pub async fn eventually<T>(
    what: &str,
    mut poll: impl AsyncFnMut() -> Result<Option<T>>,
) -> Result<T> {
    let began = Instant::now();
    loop {
        if let Some(found) = poll().await? {
            return Ok(found);
        }
        if began.elapsed() >= WAIT_TIMEOUT {
            return Err(format!("waited {} s in vain: {what}", WAIT_TIMEOUT.as_secs()).into());
        }
        sleep((began.elapsed() / 16).clamp(POLL, 5 * POLL)).await;
    }
}
