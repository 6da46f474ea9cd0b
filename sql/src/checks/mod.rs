//! Checks for statements that SQLite rejects and the engine would accept.

pub(crate) mod definitions;
pub(crate) mod drop_column;
pub(crate) mod expansion;
pub(crate) mod statements;
