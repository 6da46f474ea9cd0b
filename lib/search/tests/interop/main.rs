//! Tests against stock SQLite. They need Python with pip, and install the package `apsw` into the target directory.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

mod rtree;
mod stock;
mod values;
