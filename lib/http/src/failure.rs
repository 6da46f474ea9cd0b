//! The error of a statement or of another operation of the node.

use ferrolite_wire::{ENGINE_RESTARTED, ErrorCode};

/// An error with an SQLite extended result code and a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    /// An SQLite result code, or one that dqlite or Ferrolite adds.
    pub code: ErrorCode,
    /// The message in SQLite's wording, without the code.
    pub message: String,
}

impl Failure {
    /// Creates a failure.
    pub fn new(code: ErrorCode, message: impl Into<String>) -> Self {
        Self {
            code,
            message: message.into(),
        }
    }

    /// Whether the code reports a change of leader, but the cause is that the SQL engine has failed.
    pub(crate) fn is_engine_restart(&self) -> bool {
        self.code.is_leadership_error() && self.message.starts_with(ENGINE_RESTARTED)
    }

    /// Whether the cause is that other work has the node's memory, so that a later attempt may succeed.
    pub(crate) fn is_memory_in_use(&self) -> bool {
        self.code == ErrorCode::NOMEM && self.message.contains("retry later")
    }
}
