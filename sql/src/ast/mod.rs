//! Traversal, name resolution and properties of abstract syntax trees (ASTs).

pub(crate) mod properties;
pub(crate) mod scope;
pub(crate) mod visit;
pub(crate) mod work_limit;
