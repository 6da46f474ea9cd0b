//! The log as a whole: against its twin, through crashes, with damage, and on a disk that fails.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation
)]

mod corruption;
mod crash;
mod descriptors;
mod erase;
mod fault_backend;
mod faults;
mod forged;
mod golden;
mod inspect;
mod lost_tail;
mod model;
mod slots;
mod support;
