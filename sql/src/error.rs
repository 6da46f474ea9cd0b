//! What can go wrong in the engine, in SQLite's terms.
//!
//! Clients of every language know SQLite's result codes, so an [`Error`] always has one
//! ([`Error::code`], from <https://www.sqlite.org/rescode.html>). What a *server* needs to know, whether
//! the session is still good and whether a retry makes sense, are predicates.

use std::io::ErrorKind;

use limbo_core::{CompletionError, LimboError};

use crate::budget::Exceeded;
use crate::error_messages;

/// SQLite's (extended) result codes, as far as this crate gives them.
pub mod code {
    /// Generic error.
    pub const ERROR: u32 = 1;
    /// Access was refused.
    pub const PERM: u32 = 3;
    /// The database is locked by another writer.
    pub const BUSY: u32 = 5;
    /// The transaction's snapshot is too old to write.
    pub const BUSY_SNAPSHOT: u32 = 517;
    /// A table is locked within the connection.
    pub const LOCKED: u32 = 6;
    /// Memory is exhausted.
    pub const NOMEM: u32 = 7;
    /// Write to something read-only.
    pub const READONLY: u32 = 8;
    /// The statement was interrupted.
    pub const INTERRUPT: u32 = 9;
    /// Input or output failed.
    pub const IOERR: u32 = 10;
    /// The database file is malformed.
    pub const CORRUPT: u32 = 11;
    /// The database or the disk is full.
    pub const FULL: u32 = 13;
    /// The schema changed.
    pub const SCHEMA: u32 = 17;
    /// A value or a transaction is too big.
    pub const TOOBIG: u32 = 18;
    /// A collation is not there.
    pub const ERROR_MISSING_COLLSEQ: u32 = 257;
    /// A constraint failed.
    pub const CONSTRAINT: u32 = 19;
    /// A CHECK constraint failed.
    pub const CONSTRAINT_CHECK: u32 = 275;
    /// A foreign key constraint failed.
    pub const CONSTRAINT_FOREIGNKEY: u32 = 787;
    /// A NOT NULL constraint failed.
    pub const CONSTRAINT_NOTNULL: u32 = 1299;
    /// A PRIMARY KEY constraint failed.
    pub const CONSTRAINT_PRIMARYKEY: u32 = 1555;
    /// A rowid is not unique.
    pub const CONSTRAINT_ROWID: u32 = 2579;
    /// A trigger raised an error.
    pub const CONSTRAINT_TRIGGER: u32 = 1811;
    /// A value does not have the type that a STRICT table wants.
    pub const CONSTRAINT_DATATYPE: u32 = 3091;
    /// A UNIQUE constraint failed.
    pub const CONSTRAINT_UNIQUE: u32 = 2067;
    /// A value does not have the type that is wanted.
    pub const MISMATCH: u32 = 20;
    /// The transaction was rolled back before the statement.
    pub const ABORT_ROLLBACK: u32 = 516;
    /// The API was misused.
    pub const MISUSE: u32 = 21;
    /// It is not allowed.
    pub const AUTH: u32 = 23;
    /// A parameter index is out of range.
    pub const RANGE: u32 = 25;
    /// The file is not a database.
    pub const NOTADB: u32 = 26;
}

/// An error of the SQL engine.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The statement failed; the session lives on.
    #[error("{message}")]
    Statement {
        /// SQLite's (extended) result code.
        code: u32,
        /// What SQLite's `sqlite3_errmsg` would say.
        message: String,
    },
    /// The statement is one that a replicated database refuses.
    #[error("{0}")]
    Refused(String),
    /// The transaction's pages pass the limit.
    #[error(
        "transaction too large: it would change more than {} MiB of pages; split it, or start the nodes with a larger \
         --max-transaction-mib",
        limit_bytes >> 20
    )]
    TransactionTooLarge {
        /// The limit, in bytes.
        limit_bytes: u64,
    },
    /// Another writer has the write lock, and the wait for it timed out.
    #[error("database is locked")]
    Busy,
    /// The statement was interrupted.
    #[error("interrupted")]
    Interrupted,
    /// The statement needs more instructions than its [allowance](crate::Session::set_allowance). It has had no effect.
    #[error("interrupted: the statement exceeded its allowance of instructions")]
    AllowanceExceeded,
    /// The statement exceeded one of its [limits](crate::Limits).
    #[error(transparent)]
    Limit(#[from] Exceeded),
    /// The session's snapshot was given up, because it kept too much of the log; its transaction is rolled back.
    #[error(
        "database is locked: the snapshot of this transaction is too old, since so much was written that the node does not keep it any longer; begin again"
    )]
    SnapshotTooOld,
    /// The database was closed under the session, because this node no longer leads. The session is
    /// of no further use.
    #[error("the database was closed on this node")]
    Closed,
}

impl Error {
    /// SQLite's (extended) result code.
    #[must_use]
    pub fn code(&self) -> u32 {
        match self {
            Self::Statement { code, .. } => *code,
            Self::Refused(_) => code::ERROR,
            Self::TransactionTooLarge { .. } => code::TOOBIG,
            Self::Busy => code::BUSY,
            Self::SnapshotTooOld => code::BUSY_SNAPSHOT,
            Self::Interrupted | Self::AllowanceExceeded => code::INTERRUPT,
            Self::Limit(exceeded) => exceeded.code(),
            Self::Closed => code::IOERR,
        }
    }

    /// Whether the session and its database can no longer be used.
    #[must_use]
    pub fn is_closed(&self) -> bool {
        matches!(self, Self::Closed)
    }

    /// Whether the same statement may succeed when it is tried again later.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        matches!(self.code(), code::BUSY | code::BUSY_SNAPSHOT)
    }

    /// Whether it is about the statement alone, its text, its values or a constraint, and says nothing about the
    /// transaction or the database.
    #[must_use]
    pub fn is_statement_error(&self) -> bool {
        match self {
            Self::Refused(_) => true,
            // The lower byte is the primary result code.
            Self::Statement { code, .. } => {
                matches!(
                    code & 0xff,
                    code::AUTH | code::ERROR | code::CONSTRAINT | code::MISMATCH | code::RANGE
                )
            }
            _ => false,
        }
    }

    /// Whether the schema changed in the moment in which the statement began.
    #[must_use]
    pub fn is_schema(&self) -> bool {
        self.code() == code::SCHEMA
    }

    /// Whether the disk had no room for it. The same may succeed once there is.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.code() == code::FULL
    }

    /// The storage beneath the engine has failed.
    #[must_use]
    pub fn is_io(&self) -> bool {
        self.code() & 0xff == code::IOERR
    }

    /// What the engine says to a transaction that wants to write upon a snapshot that others have written after.
    #[must_use]
    pub fn stale_snapshot() -> Self {
        LimboError::BusySnapshot.into()
    }

    /// A failure of the storage beneath the engine, as SQLite reports it.
    #[must_use]
    pub fn io(message: &str) -> Self {
        Self::statement(code::IOERR, message)
    }

    /// What nobody may do. Clients of dqlite know such an error by its beginning.
    pub(crate) fn not_authorized(what: &str, why: &str) -> Self {
        Self::statement(
            code::AUTH,
            format!("not authorized: {what} is not allowed: {why}"),
        )
    }

    pub(crate) fn statement(code: u32, message: impl Into<String>) -> Self {
        Self::Statement {
            code,
            message: message.into(),
        }
    }
}

impl From<LimboError> for Error {
    fn from(error: LimboError) -> Self {
        let message = sqlite_message(&error);
        let code = match &error {
            LimboError::Interrupt => return Self::Interrupted,
            LimboError::Busy => return Self::Busy,
            LimboError::BusySnapshot => code::BUSY_SNAPSHOT,
            LimboError::Constraint(text) => constraint_code(text),
            LimboError::ForeignKeyConstraint(text) => constraint_code(text),
            LimboError::ParseError(text) if text.starts_with("no such collation sequence") => {
                code::ERROR_MISSING_COLLSEQ
            }
            LimboError::Raise(..) => code::CONSTRAINT_TRIGGER,
            LimboError::CompletionError(CompletionError::IOError(
                ErrorKind::StorageFull | ErrorKind::QuotaExceeded,
                _,
            )) => code::FULL,
            LimboError::CompletionError(
                CompletionError::IOError(..) | CompletionError::ShortRead { .. },
            ) => code::IOERR,
            other => u32::try_from(other.sqlite_result_code()).unwrap_or(code::ERROR),
        };
        Self::Statement { code, message }
    }
}

/// What SQLite says of it: programs compare whole messages.
fn sqlite_message(error: &LimboError) -> String {
    if matches!(error, LimboError::BusySnapshot) {
        return "database is locked".to_owned();
    }
    let message = error.to_string();
    // Some of the engine's messages end as the sqlite3 shell would print them, with the code.
    let message = message.strip_suffix(" (19)").unwrap_or(&message);
    let kinds = ["Parse error: ", "Transaction error: ", "Runtime error: "];
    let own = kinds.iter().find_map(|kind| message.strip_prefix(kind));
    let message = own.unwrap_or(message);
    let is_clients = matches!(error, LimboError::Raise(..));
    if is_clients {
        return message.to_owned();
    }
    // Errors of views and triggers have others inside.
    let message = message.replace(": Parse error: ", ": ");
    error_messages::of_sqlite(&message).unwrap_or(message)
}

/// The engine gives constraint failures as text in SQLite's own wording; the extended code follows from
/// its beginning. What is about no constraint is an ordinary error.
fn constraint_code(text: &str) -> u32 {
    let text = text.strip_prefix("Runtime error: ").unwrap_or(text);
    [
        ("UNIQUE", code::CONSTRAINT_UNIQUE),
        ("NOT NULL", code::CONSTRAINT_NOTNULL),
        ("CHECK", code::CONSTRAINT_CHECK),
        ("FOREIGN KEY", code::CONSTRAINT_FOREIGNKEY),
        ("PRIMARY KEY", code::CONSTRAINT_PRIMARYKEY),
        ("cannot store", code::CONSTRAINT_DATATYPE),
        ("datatype mismatch", code::MISMATCH),
    ]
    .into_iter()
    .find_map(|(start, code)| text.starts_with(start).then_some(code))
    .unwrap_or_else(|| match text.contains("constraint") {
        true => code::CONSTRAINT,
        false => code::ERROR,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Protects: that programs which compare SQLite's words find them. LXD tries again on `database is locked`.
    #[test]
    fn the_words_are_those_of_sqlite() {
        let said = |error: LimboError| {
            let error = Error::from(error);
            (error.code(), error.to_string())
        };
        for (error, code, sqlite_message) in [
            (LimboError::BusySnapshot, 517, "database is locked"),
            (
                LimboError::ParseError("no such table: t".to_owned()),
                1,
                "no such table: t",
            ),
            (
                LimboError::TxError("cannot commit - no transaction is active".to_owned()),
                1,
                "cannot commit - no transaction is active",
            ),
            (
                LimboError::Constraint("datatype mismatch (19)".to_owned()),
                20,
                "datatype mismatch",
            ),
        ] {
            assert_eq!(said(error), (code, sqlite_message.to_owned()));
        }
        let too_old = Error::SnapshotTooOld;
        assert_eq!(too_old.code(), 517);
        assert!(too_old.to_string().starts_with("database is locked"));
    }
}
