//! Checks of the source tree that need none of its crates.
#![allow(clippy::unwrap_used, clippy::expect_used)]

mod docs;
mod layers;
