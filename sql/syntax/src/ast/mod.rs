//! Traversal, name resolution and properties of abstract syntax trees (ASTs).

pub mod aggregates;
pub mod chains;
pub mod clauses;
pub mod definitions;
pub mod description;
pub mod equivalence;
pub mod flattening;
pub mod from_clause;
pub mod json;
pub mod naming;
pub mod patterns;
pub mod properties;
pub mod row_values;
pub mod scope;
pub mod table_references;
pub mod tables;
pub mod triggers;
pub mod upserts;
pub mod visit;
pub mod work_limit;
