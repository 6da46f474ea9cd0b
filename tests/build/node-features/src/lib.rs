//! This crate has no code. It does for the node what `ferrolite-features` does for the SQL layer.
//!
//! They are two crates, so that a change to the node does not rebuild the tests of the SQL layer.
