//! End-to-end tests on clusters of real processes.
//!
//! The tests start `ferrolite` processes on loopback, and then kill, stop, suspend and restart them, give them the
//! wrong directory, or send them invalid input. They check the documented guarantees through the client or in the
//! database files, never through a node's internal state.
//!
//! [`harness`] manages nodes, generates load and reads database files. The other modules contain the tests, grouped by
//! subject.
//!
//! The tests wait for conditions, not for fixed times: each wait polls, and fails after a timeout that even a slow
//! machine does not reach. A failed test prints its nodes' logs. Ports are ephemeral, and no traffic leaves the
//! loopback interface.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation
)]

mod harness;

mod accidents;
mod backup;
mod clients;
mod operations;
mod replication;
mod storage;
