//! Integration tests that run nodes in this process.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

mod addresses;
mod backup;
mod changes;
mod client_api;
mod coordination;
mod copies;
mod dqlite_migration;
mod embedded;
mod fuzz_targets;
mod gateway;
mod http;
mod outcomes;
mod support;
mod tls;
mod users;

/// The type of the fuzz targets.
pub type Target = fn(&[u8]);
