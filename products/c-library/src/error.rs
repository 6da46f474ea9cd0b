//! Errors and their C return codes.

use std::ffi::c_int;

pub(crate) const OK: c_int = 0;
/// The operation failed.
pub(crate) const ERROR: c_int = 1;
/// An argument is invalid, or the call is not allowed in the current state.
pub(crate) const MISUSE: c_int = 2;

/// An error from an exported function.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The caller used the interface incorrectly.
    #[error("{0}")]
    Misuse(String),
    /// The operation failed.
    #[error("{0}")]
    Failed(String),
    /// An error from the node.
    #[error(transparent)]
    Node(#[from] ferrolite_node::Error),
}

impl Error {
    pub(crate) fn misuse(message: impl Into<String>) -> Self {
        Self::Misuse(message.into())
    }

    pub(crate) fn failed(message: impl Into<String>) -> Self {
        Self::Failed(message.into())
    }

    /// Returns the C return code.
    pub(crate) fn code(&self) -> c_int {
        match self {
            Self::Misuse(_) => MISUSE,
            Self::Failed(_) | Self::Node(_) => ERROR,
        }
    }
}
