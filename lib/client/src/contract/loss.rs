//! Why a transaction cannot continue. Unlike an [`Error`], it can be reported repeatedly.

use std::io;

use ferrolite_wire::ErrorCode;

use super::{Owner, is_failover};
use crate::Error;
use crate::coordination::retry::is_transient;

const ROLLED_BACK: &str = "an earlier statement failed and rolled back the transaction, so no further statement can run in it";

#[derive(Debug, Clone)]
pub(super) enum Loss {
    Refused(ErrorCode, String),
    Disconnected(String, io::ErrorKind, String),
    Relayed(String, String),
    RolledBack,
    Explained {
        reason: String,
        is_failover: bool,
    },
    /// A call that was to end it was cancelled.
    Cancelled,
    /// Its commit may have succeeded.
    Unknown,
}

impl Loss {
    pub(super) fn of(cause: &Error, owner: Owner) -> Self {
        match cause {
            Error::Relayed { code, message } => Self::Relayed(code.clone(), message.clone()),
            _ if matches!(owner, Owner::Driver | Owner::Shell | Owner::Relay) => Self::Explained {
                reason: cause.to_string(),
                is_failover: is_failover(cause),
            },
            _ if !(is_failover(cause) || owner == Owner::Retry && is_transient(cause)) => {
                Self::RolledBack
            }
            Error::Server { code, message } => Self::Refused(*code, message.clone()),
            Error::ConnectionLost { address, source } => {
                Self::Disconnected(address.clone(), source.kind(), source.to_string())
            }
            other => Self::Disconnected(
                "the server".to_owned(),
                io::ErrorKind::NotConnected,
                other.to_string(),
            ),
        }
    }

    /// Whether the caller must roll back. After the other losses, it checks what is stored and continues.
    pub(super) fn needs_rollback(&self) -> bool {
        !matches!(self, Self::Cancelled | Self::Unknown)
    }

    pub(super) fn error(&self) -> Error {
        match self.clone() {
            Self::Refused(code, message) => Error::Server { code, message }.before_commit(),
            Self::Disconnected(address, kind, reason) => Error::ConnectionLost {
                address,
                source: io::Error::new(kind, reason),
            },
            Self::Relayed(code, message) => Error::Relayed { code, message },
            Self::RolledBack => Error::Misuse(ROLLED_BACK),
            Self::Explained {
                reason,
                is_failover,
            } => Error::TransactionLost {
                reason,
                is_failover,
            },
            Self::Cancelled => Error::TransactionLost {
                reason: "a call was cancelled".to_owned(),
                is_failover: false,
            },
            Self::Unknown => Error::Misuse("the commit was cancelled, or its response was lost")
                .outcome_unknown(),
        }
    }
}
