//! What a function answers that does not do what it was called for.

use std::ffi::c_int;

pub(crate) const OK: c_int = 0;
/// It has failed.
pub(crate) const ERROR: c_int = 1;
/// An argument, or the moment, is wrong.
pub(crate) const MISUSE: c_int = 2;

/// Why something was not done.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// The caller has to do something else.
    #[error("{0}")]
    Misuse(String),
    /// It has failed.
    #[error("{0}")]
    Failed(String),
    /// The node.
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

    /// What C is told.
    pub(crate) fn code(&self) -> c_int {
        match self {
            Self::Misuse(_) => MISUSE,
            Self::Failed(_) | Self::Node(_) => ERROR,
        }
    }
}
