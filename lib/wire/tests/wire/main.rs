//! Integration tests of the client protocol codec.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

mod golden;
mod properties;
