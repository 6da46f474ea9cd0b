//! Integration tests of the Raft core.
//!
//! `simulator` and `storm` are outside this directory because the `simulate` example and the fuzz targets include them
//! too. `tests/idle.rs` is a separate program because it replaces the global allocator.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss
)]

mod codec;
mod divergence;
mod follower_reads;
mod golden_files;
mod invalid_input;
mod join_order;
mod lost_tail;
mod quorum;
mod records;
mod replaced_node;
mod scenarios;
#[cfg(feature = "serde")]
mod serialization;
mod simulation;
#[path = "../simulator/mod.rs"]
mod simulator;
#[path = "../storm/mod.rs"]
mod storm;
