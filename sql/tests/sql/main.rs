//! Integration tests of `ferrolite-sql`. They form one program, so that the engine is linked only once.
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    missing_docs
)]

mod atomicity;
mod attach;
mod errors;
mod foreign_keys;
mod functions;
mod import;
mod limits;
mod pragmas;
mod preconditions;
mod queries;
mod recorded_cases;
mod rows;
mod rule_switches;
mod schema;
mod storage;
mod support;
mod vectors;
mod virtual_tables;

// The fuzz targets that `functions` and `queries` include expect these two items at the crate root.
#[path = "../../../fuzz/src/tape.rs"]
pub mod tape;
pub type Target = fn(&[u8]);
