//! The error codes of FAILURE responses.
//!
//! Most are SQLite's [result codes](https://sqlite.org/rescode.html): the low byte is the primary code, and the higher
//! bits extend it. dqlite adds two extended I/O errors for leadership, and protocol errors from 1001 up, outside
//! SQLite's range. Ferrolite adds extended BUSY and RANGE codes, numbered like dqlite's.

use std::fmt;

/// The message of [`ErrorCode::IOERR_NOT_LEADER`] for a multi-statement request in which no statement took effect.
pub const NO_STATEMENT_RUN: &str = "not leader: no statement was run";

/// The beginning of a message of [`ErrorCode::IOERR_NOT_LEADER`] whose cause is not a change of leader. The code still
/// means that the statement had no effect and that the connection's transaction is lost, so clients retry as usual.
pub const ENGINE_RESTARTED: &str =
    "the SQL engine failed on another client's statement and was restarted";

/// Replaces [`NO_STATEMENT_RUN`] if the cause is [`ENGINE_RESTARTED`].
pub const ENGINE_RESTARTED_NO_STATEMENT_RUN: &str =
    "the SQL engine failed on another client's statement and was restarted: no statement was run";

/// The code of a FAILURE: an SQLite result code, possibly extended, or a protocol error code.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ErrorCode(pub u64);

macro_rules! codes {
    ($($(#[$doc:meta])* $name:ident = $value:expr, $text:literal;)*) => {
        impl ErrorCode {
            $($(#[$doc])* pub const $name: Self = Self($value);)*

            /// Returns the code's symbolic name, such as `SQLITE_BUSY_SNAPSHOT`. An unknown extended code falls back to
            /// the name of its primary code, and then to `UNKNOWN`.
            pub fn name(self) -> &'static str {
                match self.0 {
                    $($value => $text,)*
                    other if other > 0xff && !self.is_protocol() => self.primary().name(),
                    _ => "UNKNOWN",
                }
            }
        }
    };
}

codes! {
    /// Success; dqlite sends it with the message "empty statement".
    OK = 0, "SQLITE_OK";
    /// A generic error, usually a mistake in the SQL.
    ERROR = 1, "SQLITE_ERROR";
    /// An internal error in the engine.
    INTERNAL = 2, "SQLITE_INTERNAL";
    /// The operation is not allowed.
    PERM = 3, "SQLITE_PERM";
    /// The operation was aborted.
    ABORT = 4, "SQLITE_ABORT";
    /// Another connection holds the write lock.
    BUSY = 5, "SQLITE_BUSY";
    /// A conflict inside the same connection or shared cache.
    LOCKED = 6, "SQLITE_LOCKED";
    /// Out of memory.
    NOMEM = 7, "SQLITE_NOMEM";
    /// An attempt to write to a read-only database.
    READONLY = 8, "SQLITE_READONLY";
    /// The statement was interrupted.
    INTERRUPT = 9, "SQLITE_INTERRUPT";
    /// Reading or writing storage failed.
    IOERR = 10, "SQLITE_IOERR";
    /// The database is corrupt.
    CORRUPT = 11, "SQLITE_CORRUPT";
    /// No such database or statement.
    NOTFOUND = 12, "SQLITE_NOTFOUND";
    /// The disk or the database is full.
    FULL = 13, "SQLITE_FULL";
    /// The database cannot be opened.
    CANTOPEN = 14, "SQLITE_CANTOPEN";
    /// A locking protocol failed.
    PROTOCOL = 15, "SQLITE_PROTOCOL";
    /// Unused by SQLite today.
    EMPTY = 16, "SQLITE_EMPTY";
    /// The schema changed after the statement was prepared.
    SCHEMA = 17, "SQLITE_SCHEMA";
    /// A string, blob or row exceeds a size limit.
    TOOBIG = 18, "SQLITE_TOOBIG";
    /// A constraint would be violated.
    CONSTRAINT = 19, "SQLITE_CONSTRAINT";
    /// A value has the wrong type.
    MISMATCH = 20, "SQLITE_MISMATCH";
    /// The interface was misused.
    MISUSE = 21, "SQLITE_MISUSE";
    /// The platform lacks large file support.
    NOLFS = 22, "SQLITE_NOLFS";
    /// Authorization was denied.
    AUTH = 23, "SQLITE_AUTH";
    /// Unused by SQLite today.
    FORMAT = 24, "SQLITE_FORMAT";
    /// A parameter number is out of range.
    RANGE = 25, "SQLITE_RANGE";
    /// The server does not have all changes since the requested position, but another server may. A Ferrolite
    /// extension.
    RANGE_CHANGES = 10265, "SQLITE_RANGE_CHANGES";
    /// The position belongs to another cluster or history, so no server has the changes since. A Ferrolite extension.
    RANGE_HISTORY = 10521, "SQLITE_RANGE_HISTORY";
    /// The file is not a database.
    NOTADB = 26, "SQLITE_NOTADB";
    /// A statement that was executed without a result set returned a row.
    ROW = 100, "SQLITE_ROW";
    /// A statement has finished.
    DONE = 101, "SQLITE_DONE";
    /// Another process is recovering the database.
    BUSY_RECOVERY = 261, "SQLITE_BUSY_RECOVERY";
    /// A read transaction cannot upgrade to a write transaction, because its snapshot is outdated.
    BUSY_SNAPSHOT = 517, "SQLITE_BUSY_SNAPSHOT";
    /// The busy timeout expired.
    BUSY_TIMEOUT = 773, "SQLITE_BUSY_TIMEOUT";
    /// This node's data is staler than the reader allows. Retry on another node, later, or with a higher limit. A
    /// Ferrolite extension.
    BUSY_TOO_STALE = 10245, "SQLITE_BUSY_TOO_STALE";
    /// A read from storage failed.
    IOERR_READ = 266, "SQLITE_IOERR_READ";
    /// A write to storage failed.
    IOERR_WRITE = 778, "SQLITE_IOERR_WRITE";
    /// A sync of storage failed.
    IOERR_FSYNC = 1034, "SQLITE_IOERR_FSYNC";
    /// The database was deleted while it was open.
    READONLY_DBMOVED = 1032, "SQLITE_READONLY_DBMOVED";
    /// A CHECK constraint failed.
    CONSTRAINT_CHECK = 275, "SQLITE_CONSTRAINT_CHECK";
    /// A commit hook rejected the transaction.
    CONSTRAINT_COMMITHOOK = 531, "SQLITE_CONSTRAINT_COMMITHOOK";
    /// A foreign key has no parent row, or a parent row still has children.
    CONSTRAINT_FOREIGNKEY = 787, "SQLITE_CONSTRAINT_FOREIGNKEY";
    /// A NOT NULL constraint failed.
    CONSTRAINT_NOTNULL = 1299, "SQLITE_CONSTRAINT_NOTNULL";
    /// A PRIMARY KEY constraint failed.
    CONSTRAINT_PRIMARYKEY = 1555, "SQLITE_CONSTRAINT_PRIMARYKEY";
    /// A trigger raised an error.
    CONSTRAINT_TRIGGER = 1811, "SQLITE_CONSTRAINT_TRIGGER";
    /// A UNIQUE constraint failed.
    CONSTRAINT_UNIQUE = 2067, "SQLITE_CONSTRAINT_UNIQUE";
    /// A rowid is not unique.
    CONSTRAINT_ROWID = 2579, "SQLITE_CONSTRAINT_ROWID";
    /// A value does not fit the column of a STRICT table.
    CONSTRAINT_DATATYPE = 3091, "SQLITE_CONSTRAINT_DATATYPE";
    /// This node is not the leader. The request had no effect and can be retried on the leader.
    IOERR_NOT_LEADER = 10250, "SQLITE_IOERR_NOT_LEADER";
    /// The node lost leadership while replicating the write. The write may or may not have taken effect.
    IOERR_LEADERSHIP_LOST = 10506, "SQLITE_IOERR_LEADERSHIP_LOST";
    /// A protocol violation.
    PROTO = 1001, "DQLITE_PROTO";
    /// The requested item does not exist.
    DQLITE_NOTFOUND = 1002, "DQLITE_NOTFOUND";
    /// The request cannot be parsed.
    PARSE = 1005, "DQLITE_PARSE";
}

impl ErrorCode {
    /// Returns whether this is one of dqlite's protocol error codes. Their low byte is not an SQLite primary code.
    pub fn is_protocol(self) -> bool {
        (1001..=1005).contains(&self.0)
    }

    /// Returns whether the node is not the leader, or has lost leadership.
    #[doc(hidden)]
    pub fn is_leadership_error(self) -> bool {
        matches!(self, Self::IOERR_NOT_LEADER | Self::IOERR_LEADERSHIP_LOST)
    }

    /// Returns the primary result code: the low byte of an SQLite code, or a protocol error code unchanged.
    #[must_use]
    pub fn primary(self) -> Self {
        if self.is_protocol() {
            self
        } else {
            Self(self.0 & 0xff)
        }
    }

    /// Returns whether this is `SQLITE_BUSY` or one of its extended codes.
    pub fn is_busy(self) -> bool {
        self.primary() == Self::BUSY
    }

    /// Returns whether this is a constraint violation of any kind.
    pub fn is_constraint(self) -> bool {
        self.primary() == Self::CONSTRAINT
    }
}

impl fmt::Display for ErrorCode {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.name(), self.0)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]
    use super::*;

    /// Extended codes fall back to their primary name; the protocol's codes are not mistaken for extended ones.
    #[test]
    fn names_and_primary_codes() {
        assert_eq!(ErrorCode(2067).name(), "SQLITE_CONSTRAINT_UNIQUE");
        assert_eq!(ErrorCode(2067).primary(), ErrorCode::CONSTRAINT);
        assert_eq!(ErrorCode(0xff00 | 19).name(), "SQLITE_CONSTRAINT");
        assert_eq!(ErrorCode(1001).primary(), ErrorCode::PROTO);
        assert_eq!(ErrorCode(1003).name(), "UNKNOWN");
        assert_eq!(ErrorCode(u64::MAX).name(), "UNKNOWN");
        assert_eq!(ErrorCode::IOERR_NOT_LEADER.primary(), ErrorCode::IOERR);
        assert_eq!(ErrorCode(99).name(), "UNKNOWN");
        assert!(ErrorCode::BUSY_SNAPSHOT.is_busy() && ErrorCode::BUSY_TOO_STALE.is_busy());
    }
}
