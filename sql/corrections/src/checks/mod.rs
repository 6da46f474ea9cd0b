//! Checks for statements that SQLite rejects and the engine would accept.

pub(crate) mod aggregate_misuse;
pub mod boolean_columns;
pub(crate) mod row_value_misuse;
pub mod statements;
pub mod trigger_definition;
pub(crate) mod upsert_target_names;
pub(crate) mod window_misuse;
