//! The outcome of an edit that a statement needs in order to be correct.
//!
//! Such an edit finds its place by the layout of the engine's instructions. If the program needs the edit but has
//! another layout, running it unchanged could give a wrong result, so the statement is refused.

use std::fmt;

use limbo_core::LimboError;

/// Whether an edit has understood a program.
#[must_use]
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recognition {
    /// Each place that needs the edit has been edited. There may be none.
    Complete,
    /// The program may need the edit in a place whose layout is unknown.
    Failed,
}

impl Recognition {
    pub fn complete_if(is_recognized: bool) -> Self {
        match is_recognized {
            true => Self::Complete,
            false => Self::Failed,
        }
    }

    /// Refuses the statement unless the edit is complete.
    pub fn require(self, editor: &dyn fmt::Display) -> Result<(), LimboError> {
        match self {
            Self::Complete => Ok(()),
            Self::Failed => Err(LimboError::ParseError(format!(
                "this statement is not supported, because {editor} does not recognize its compiled program and the \
                 result could be wrong; split it into simpler statements, and report this error"
            ))),
        }
    }
}
