//! Repairs to the text of a statement before the engine parses it.

pub(crate) mod balance_and_or;
pub(crate) mod bracket_identifiers;
pub(crate) mod deep_expressions;
pub(crate) mod references_not_null;
pub(crate) mod schema_text;
