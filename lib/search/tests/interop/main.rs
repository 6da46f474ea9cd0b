//! Tests against stock SQLite. They need Python with pip, and install the package `apsw` into the target directory.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

mod fts3;
#[path = "../search/fts3_session.rs"]
mod fts3_session;
mod fts5_index;
mod fts5_queries;
#[path = "../search/fts5_session.rs"]
mod fts5_session;
mod rtree;
mod stock;
mod tokenizers;
mod values;
