//! Integration tests of the reader for dqlite's data directories.
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation
)]

mod damage;
mod directories;
