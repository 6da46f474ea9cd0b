//! What the tests are made with.
//!
//! - [`Cluster`] and [`Node`]: those of `ferrolite-processes`, whose errors end a test.
//! - [`Load`]: clients that write, and remember what they were told.
//! - [`Register`]: a number that is written and read, and may only be read as it was written.
//! - [`files`]: database files, read without a node.
//! - [`RawConnection`]: the client protocol without a client that finds the leader by itself.

mod cluster;
pub mod files;
mod load;
mod node;
pub mod raw;
mod register;

pub use cluster::Cluster;
pub use ferrolite_processes::WAIT_TIMEOUT;
pub use load::{Load, Tally};
pub use node::{Node, ferrolite, finished, program, text};
pub use raw::RawConnection;
pub use register::Register;

/// Looks until `poll` finds something, and returns it.
///
/// # Panics
/// When it has not found it in time.
pub async fn eventually<T>(what: &str, mut poll: impl AsyncFnMut() -> Option<T>) -> T {
    let found = ferrolite_processes::eventually(what, async || Ok(poll().await));
    found.await.unwrap()
}
