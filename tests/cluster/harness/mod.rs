//! The test harness.
//!
//! - [`Cluster`] and [`Node`] wrap the types of `ferrolite-harness` and panic on errors.
//! - [`Load`] runs writers and records their outcomes.
//! - [`Register`] checks that reads of a counter are linearizable.
//! - [`files`] reads database files without a node.
//! - [`RawConnection`] speaks the client protocol to one server, without leader discovery.

mod cluster;
pub mod files;
mod http;
mod load;
mod node;
pub mod raw;
mod register;

pub use cluster::Cluster;
pub use ferrolite_harness::WAIT_TIMEOUT;
pub use http::{exchange, execute_over_websocket};
pub use load::{Load, Tally};
pub use node::{Node, ferrolite, finished, program, text};
pub use raw::RawConnection;
pub use register::Register;

/// Calls `poll` until it returns a value.
///
/// # Panics
/// Panics after [`WAIT_TIMEOUT`].
pub async fn eventually<T>(what: &str, mut poll: impl AsyncFnMut() -> Option<T>) -> T {
    let found = ferrolite_harness::eventually(what, async || Ok(poll().await));
    found.await.unwrap()
}
