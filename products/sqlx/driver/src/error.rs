//! Errors of the server and of failover.

use std::borrow::Cow;
use std::error::Error as StdError;
use std::{fmt, io};

use ferrolite_client::{Error as ClientError, ErrorCode};
use sqlx_core::Error;
use sqlx_core::error::{DatabaseError, ErrorKind};

/// An error of a statement or a transaction.
#[derive(Debug)]
pub struct FerroliteError {
    cause: ClientError,
    code: ErrorCode,
    message: String,
}

impl FerroliteError {
    /// The error as the Rust client reports it.
    pub fn client_error(&self) -> &ClientError {
        &self.cause
    }
}

/// Tells what a failed call has done.
pub trait ErrorExt {
    /// Whether a write or a commit may have been applied although it failed. Do not repeat it unless it is idempotent.
    fn is_outcome_unknown(&self) -> bool;

    /// Whether the statement, or its whole transaction, had no effect and may succeed if it is repeated: after a failover, without
    /// a leader, or while the database is busy.
    fn is_retryable(&self) -> bool;
}

impl ErrorExt for Error {
    fn is_outcome_unknown(&self) -> bool {
        cause(self).is_some_and(ClientError::is_outcome_unknown)
    }

    fn is_retryable(&self) -> bool {
        matches!(self, Self::PoolTimedOut) || cause(self).is_some_and(ClientError::is_retryable)
    }
}

pub(crate) fn cause(error: &Error) -> Option<&ClientError> {
    match error {
        Error::Database(error) => Some(&error.try_downcast_ref::<FerroliteError>()?.cause),
        Error::Io(error) => error.get_ref()?.downcast_ref(),
        _ => None,
    }
}

/// An unknown outcome is never an I/O error, which programs tend to retry.
pub(crate) fn convert(cause: ClientError) -> Error {
    let (code, message) = match &cause {
        _ if cause.is_outcome_unknown() => (ErrorCode::IOERR_LEADERSHIP_LOST, cause.to_string()),
        ClientError::Server { code, message } => (*code, message.clone()),
        ClientError::TransactionLost { .. } | ClientError::StateLost(_) => {
            (ErrorCode::ABORT, cause.to_string())
        }
        ClientError::Denied { .. } => (ErrorCode::AUTH, cause.to_string()),
        ClientError::Encode(_) => return Error::Encode(cause.into()),
        ClientError::Misuse(_) => return Error::Configuration(cause.into()),
        #[cfg(feature = "tls")]
        ClientError::Certificates(_) => return Error::Tls(cause.into()),
        _ => return Error::Io(io::Error::new(io::ErrorKind::NotConnected, cause)),
    };
    Error::Database(Box::new(FerroliteError {
        cause,
        code,
        message,
    }))
}

impl fmt::Display for FerroliteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "(code: {}) {}", self.code.0, self.message)
    }
}

impl StdError for FerroliteError {}

impl DatabaseError for FerroliteError {
    fn message(&self) -> &str {
        &self.message
    }

    /// SQLite's extended result code.
    fn code(&self) -> Option<Cow<'_, str>> {
        Some(self.code.0.to_string().into())
    }

    fn kind(&self) -> ErrorKind {
        match self.code {
            ErrorCode::CONSTRAINT_UNIQUE
            | ErrorCode::CONSTRAINT_PRIMARYKEY
            | ErrorCode::CONSTRAINT_ROWID => ErrorKind::UniqueViolation,
            ErrorCode::CONSTRAINT_FOREIGNKEY => ErrorKind::ForeignKeyViolation,
            ErrorCode::CONSTRAINT_NOTNULL => ErrorKind::NotNullViolation,
            ErrorCode::CONSTRAINT_CHECK => ErrorKind::CheckViolation,
            _ => ErrorKind::Other,
        }
    }

    fn as_error(&self) -> &(dyn StdError + Send + Sync + 'static) {
        self
    }

    fn as_error_mut(&mut self) -> &mut (dyn StdError + Send + Sync + 'static) {
        self
    }

    fn into_error(self: Box<Self>) -> Box<dyn StdError + Send + Sync + 'static> {
        self
    }
}
