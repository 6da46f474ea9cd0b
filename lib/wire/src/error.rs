//! Encoding and decoding errors.

use crate::ErrorCode;

/// An error while encoding or decoding a message.
///
/// A decoding error names the protocol rule that was violated. It never depends on how the bytes were split across
/// reads. A server responds to most errors with a FAILURE that carries [`WireError::failure_code`]. It closes the
/// connection if [`WireError::is_fatal`], because the start of the next message is then unknown.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum WireError {
    /// The first word of a connection is not a known protocol version.
    #[error("unknown protocol version {0:#018x} (is this a dqlite client?)")]
    UnknownVersion(u64),
    /// A header announces a body larger than the caller allows.
    #[error("a message of {len_bytes} bytes is too large: the limit is {limit_bytes} bytes")]
    BodyTooLarge {
        /// The announced length in bytes.
        len_bytes: u64,
        /// The caller's limit in bytes.
        limit_bytes: u64,
    },
    /// The body's length does not match its header.
    #[error("the message body has {found_bytes} bytes, but its header declares {expected_bytes}")]
    BodyLength {
        /// The length in bytes according to the header.
        expected_bytes: u64,
        /// The actual length in bytes.
        found_bytes: u64,
    },
    /// The request type is unknown.
    #[error("unrecognized request type {0}")]
    UnknownRequest(u8),
    /// The response type is unknown.
    #[error("unrecognized response type {0}")]
    UnknownResponse(u8),
    /// The message type exists, but not with this schema.
    #[error("unrecognized schema version {schema} for message type {kind}")]
    UnknownSchema {
        /// The message type of the header.
        kind: u8,
        /// The schema of the header.
        schema: u8,
    },
    /// The request specifies an unknown response format.
    #[error("unrecognized format {0}")]
    UnknownFormat(u64),
    /// The body ends inside a field.
    #[error("the message ends inside {0}")]
    Truncated(&'static str),
    /// A string has no terminating NUL inside the body.
    #[error("a string is not NUL-terminated")]
    UnterminatedText,
    /// A string is not valid UTF-8.
    #[error("a string is not UTF-8")]
    InvalidUtf8,
    /// A count is larger than what the rest of the body can hold.
    #[error("a count of {count} {what} does not fit the message")]
    CountTooLarge {
        /// What is counted.
        what: &'static str,
        /// The count in the message.
        count: u64,
    },
    /// A value has an unknown type code.
    #[error("unknown value type {0}")]
    UnknownValueType(u8),
    /// A role other than voter, standby and spare.
    #[error("unknown role {0}")]
    UnknownRole(u64),
    /// A change feed message is malformed.
    #[error("malformed change feed message")]
    Changes,
    /// A batch of rows lacks its end word.
    #[error("a batch of rows has no end marker")]
    MissingEndWord,
    /// A string contains a NUL, which its field cannot represent.
    #[error("a string with a NUL character cannot be sent; send it as a blob")]
    NulInText,
    /// A row does not have one value per column.
    #[error("a row of {found} values in a result of {expected} columns")]
    RowWidth {
        /// The number of columns.
        expected: usize,
        /// The number of values in the row.
        found: usize,
    },
    /// A message to encode exceeds what the header can express (2^32 - 1 words), or more than 2^32 - 1
    /// parameters are bound.
    #[error("the message is too large for the protocol")]
    TooLarge,
}

impl WireError {
    /// Returns the code of the FAILURE with which a server reports this error.
    pub fn failure_code(&self) -> ErrorCode {
        match self {
            Self::UnknownVersion(_) | Self::BodyTooLarge { .. } | Self::BodyLength { .. } => {
                ErrorCode::PROTO
            }
            Self::NulInText | Self::RowWidth { .. } => ErrorCode::MISUSE,
            Self::TooLarge => ErrorCode::TOOBIG,
            _ => ErrorCode::PARSE,
        }
    }

    /// Returns whether the connection must be closed, because the start of the next message is unknown or too far away.
    pub fn is_fatal(&self) -> bool {
        matches!(
            self,
            Self::UnknownVersion(_) | Self::BodyTooLarge { .. } | Self::BodyLength { .. }
        )
    }

    /// Returns whether the error is in the caller's outgoing message rather than in a received one.
    pub fn is_encoding(&self) -> bool {
        matches!(
            self,
            Self::NulInText | Self::RowWidth { .. } | Self::TooLarge
        )
    }
}
