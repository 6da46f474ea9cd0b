//! Integration tests of the HTTP server, with a mock node and in-memory connections.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    missing_docs
)]

mod access;
mod browsers;
mod client;
mod compatibility;
mod files;
mod forwarding;
mod health;
mod hrana;
mod limits;
mod lost_followers;
mod memory;
mod mock;
mod outcomes;
mod page;
mod queue;
mod rqlite;
mod shutdown;
mod silence;
mod socket;
