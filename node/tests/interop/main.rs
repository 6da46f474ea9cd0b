//! Tests against other programs: `cargo test -p ferrolite-node --test interop`.
//!
//! They need `sqlite3`, `openssl`, `go`, and Debian's source package of go-dqlite in `/usr/share/gocode`. A test fails if a
//! program is missing.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

#[allow(dead_code, reason = "shared with the main test program")]
#[path = "../node/http/client.rs"]
mod client;
#[path = "../node/http/dump_cases.rs"]
mod dump_cases;
mod go_dqlite;
mod sqlite_shell;
#[allow(dead_code, reason = "shared with the main test program")]
#[path = "../node/support.rs"]
mod support;
