//! Errors, classified like SQLite's result codes.

/// The result of an operation on a virtual table.
pub type Result<T = ()> = std::result::Result<T, Error>;

/// Why an operation failed. Messages are those of SQLite, because applications show and match them.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// `SQLITE_ERROR`: an invalid or unsupported definition, query or command.
    #[error("{0}")]
    Invalid(String),
    /// `SQLITE_CONSTRAINT`. The row changed nothing, so `OR IGNORE` can continue with the next one.
    #[error("{0}")]
    Constraint(String),
    /// `SQLITE_MISMATCH`: a rowid is not an integer.
    #[error("datatype mismatch")]
    Mismatch,
    /// `SQLITE_FULL`: no rowid or segment ID is left.
    #[error("database or disk is full")]
    Full,
    /// `SQLITE_CORRUPT_VTAB`: a shadow table is damaged or disagrees with the content.
    #[error("database disk image is malformed")]
    Corrupt,
    /// An error of the [`Store`](crate::Store), such as an interrupt.
    #[error(transparent)]
    Store(Box<dyn std::error::Error + Send + Sync>),
}

impl Error {
    /// Creates an [`Error::Invalid`].
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::Invalid(message.into())
    }
}

/// Reports corruption unless the condition holds.
#[inline]
pub(crate) fn ensure(condition: bool) -> Result {
    if condition {
        Ok(())
    } else {
        Err(Error::Corrupt)
    }
}

/// Reports corruption if a value is missing. Unlike `ok_or`, it has no error to drop in inner loops.
#[inline]
pub(crate) fn required<T>(value: Option<T>) -> Result<T> {
    match value {
        Some(value) => Ok(value),
        None => Err(Error::Corrupt),
    }
}
