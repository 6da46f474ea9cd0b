//! Clusters of real processes, for programs and tests that put them to the test.
//!
//! - [`Cluster`]: several nodes, and what is asked of and done to all of them.
//! - [`Node`]: a process that is started, killed, suspended and stopped, and the directory that outlives it.
//! - [`Status`]: what a node says about itself.
//! - [`files`]: whether the files of nodes that have stopped are the same, and in order.
//! - [`run_harness`](fn@run_harness): how a program ends that puts nodes to the test.
//!
//! Every wait has a bound ([`eventually`]). There are two such programs: `ferrolite-chaos`, which `tests/processes/chaos/run` gives
//! networks and disks of its own, and `ferrolite-endurance`. The third user is `tests/cluster`.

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

/// The result of anything that may make a run impossible.
pub type Result<T, E = Box<dyn std::error::Error + Send + Sync>> = std::result::Result<T, E>;

/// How long anything may take that is waited for; on a machine that is not overloaded all of it takes a fraction of that.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(120);
/// Pause between two looks.
const POLL: Duration = Duration::from_millis(10);

/// Looks until `poll` finds something, and returns it.
///
/// # Errors
/// What `poll` fails with, or that it has not found it in time.
pub async fn eventually<T>(
    what: &str,
    mut poll: impl AsyncFnMut() -> Result<Option<T>>,
) -> Result<T> {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    loop {
        if let Some(found) = poll().await? {
            return Ok(found);
        }
        if Instant::now() >= deadline {
            return Err(format!("waited {} s in vain: {what}", WAIT_TIMEOUT.as_secs()).into());
        }
        sleep(POLL).await;
    }
}
