//! Error messages that depend on the statement or the schema.

mod illegal_tokens;
pub mod refine;
pub mod unique;
