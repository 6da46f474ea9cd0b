//! Integration tests of the pager.
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::cast_possible_truncation
)]

// The tests of `sql` include this file too.
#[path = "../common/database.rs"]
mod database;

mod common;
mod content;
mod crash;
mod file_names;
mod golden;
mod mark;
mod node;
mod scrub;
mod snapshot_changes;
mod snapshot_install;
mod snapshot_stream;
mod state;
mod validate;
mod verify;
