//! Changes of ASTs that both corrections and optimizations make.

pub mod build;
pub mod hash_joins;
pub mod nesting;
pub mod real_columns;
pub mod respell;
pub mod result_columns;
pub mod split;
