//! Integration tests that run nodes in this process, and checks of the source tree.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

mod backup;
mod changes;
mod copies;
mod docs;
mod dqlite_migration;
mod http;
mod layers;
mod support;
mod tls;
mod users;
