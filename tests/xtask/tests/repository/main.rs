//! Checks of the source tree that need none of its crates.
#![allow(clippy::unwrap_used, clippy::expect_used)]

mod client_size;
mod docs;
mod layers;
mod one_build;
mod profiles;
