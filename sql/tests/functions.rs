//! SQL functions and operators stay within the limits of their statement.
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    clippy::panic,
    missing_docs
)]

mod support;

#[path = "functions/extreme.rs"]
mod extreme;
#[path = "functions/json.rs"]
mod json;
#[path = "functions/limits.rs"]
mod limits;
#[path = "../../fuzz/src/tape.rs"]
pub mod tape;
#[path = "../../fuzz/src/functions.rs"]
mod target;

pub type Target = fn(&[u8]);
