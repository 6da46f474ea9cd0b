//! What rules see: an AST or a compiled program, and the features that decide which rules run.

pub mod compiled;
pub mod features;
pub mod program_features;
pub mod rewrite;
pub mod schema_features;
