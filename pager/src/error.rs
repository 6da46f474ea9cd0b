//! The crate's error type, with predicates that classify errors by how to recover.

use std::io;
use std::path::Path;
use std::sync::Arc;

use ferrolite_wal::backend::is_out_of_descriptors;
pub(crate) use ferrolite_wal::format::is_disk_full;

use crate::corruption::CorruptPage;
use crate::validate::Problem;

/// An error of an operation on database files.
///
/// Use the predicates to decide how to react. Match on a variant only to show its details.
#[derive(Debug, Clone, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An operation on a file or directory failed.
    #[error("cannot {operation} {path}: {source}")]
    Io {
        /// The operation, as a verb.
        operation: &'static str,
        /// The file or directory.
        path: String,
        /// The operating system's error.
        source: Arc<io::Error>,
    },
    /// The slot file that stores the checkpoint mark failed.
    #[error(transparent)]
    Wal(#[from] ferrolite_wal::Error),
    /// A page failed its checksum.
    #[error(transparent)]
    Rot(#[from] CorruptPage),
    /// The page offered for a repair is not the page that was lost.
    #[error(
        "page {page_no} of {path}, written by entry {known} or earlier, does not match the supplied page from entry {given}"
    )]
    OtherPage {
        /// The database file.
        path: String,
        /// The 1-based page number.
        page_no: u32,
        /// The recorded log index of the lost page.
        known: u64,
        /// The log index of the offered page.
        given: u64,
    },
    /// A database name cannot be converted to a file name.
    #[error("{name:?} is not a valid database name: {reason}")]
    Name {
        /// The name of the database.
        name: String,
        /// Why the name is invalid.
        reason: &'static str,
    },
    /// An argument is invalid.
    #[error("refused: {reason}")]
    Refused {
        /// Why the argument is invalid.
        reason: &'static str,
    },
    /// A size limit was exceeded.
    #[error("{what} of {len} is larger than the limit of {max}")]
    TooLarge {
        /// The quantity and its unit.
        what: &'static str,
        /// The actual size.
        len: u64,
        /// The limit.
        max: u64,
    },
    /// A snapshot record is malformed or fails its checksum. The record is discarded and may be requested again.
    #[error("snapshot stream is malformed at byte {offset}: {reason}")]
    Stream {
        /// The byte offset in the stream.
        offset: u64,
        /// Why the record is invalid.
        reason: &'static str,
    },
    /// A snapshot chunk arrived out of order.
    #[error("snapshot chunk at byte {offset} is out of order: expected byte {expected}")]
    OutOfOrder {
        /// The byte offset of the chunk.
        offset: u64,
        /// The expected offset.
        expected: u64,
    },
    /// A snapshot was finished before all of it was received.
    #[error("snapshot is incomplete: received {received} bytes{}", total.map(|t| format!(" of {t}")).unwrap_or_default())]
    Incomplete {
        /// The number of bytes received.
        received: u64,
        /// The length of the stream, if its header was received.
        total: Option<u64>,
    },
    /// The directory contains a complete snapshot, which must be installed first.
    #[error("{path}: a complete snapshot is pending and must be installed first")]
    InstallPending {
        /// The directory.
        path: String,
    },
    /// A complete snapshot was cleared before it was applied.
    #[error("{path}: the snapshot has not been applied yet")]
    NotApplied {
        /// The directory.
        path: String,
    },
    /// The file was written by a newer release.
    #[error(
        "{path}: format version {found} is newer than the supported version {supported}; use the release that wrote it"
    )]
    NewerFormat {
        /// The file, or the stream.
        path: String,
        /// The version found.
        found: u32,
        /// The newest version that this release reads.
        supported: u32,
    },
    /// Durable data is corrupt.
    #[error("{path} is corrupt: {reason}")]
    Damaged {
        /// The file.
        path: String,
        /// A description of the corruption.
        reason: &'static str,
    },
    /// The file is not an SQLite database, or cannot be replicated.
    #[error("{path} is not a usable SQLite database: {reason}")]
    NotADatabase {
        /// The file.
        path: String,
        /// Why the file was rejected.
        reason: String,
    },
    /// The file is an SQLite database with structural corruption.
    #[error("{path} is corrupt ({problems} problems), starting with {problem}")]
    Unsound {
        /// The file.
        path: String,
        /// The first problem found.
        problem: Box<Problem>,
        /// The number of problems found.
        problems: usize,
    },
}

impl Error {
    /// Wraps an I/O error with its operation and path.
    pub fn io(operation: &'static str, path: &Path, source: io::Error) -> Error {
        Error::Io {
            operation,
            path: path.display().to_string(),
            source: Arc::new(source),
        }
    }

    pub(crate) fn refused(reason: &'static str) -> Error {
        Error::Refused { reason }
    }

    /// Creates the error for a database with one corrupt page.
    pub(crate) fn unsound(path: &Path, page: u32, description: impl Into<String>) -> Error {
        let description = description.into();
        Error::Unsound {
            path: path.display().to_string(),
            problem: Box::new(Problem { page, description }),
            problems: 1,
        }
    }

    pub(crate) fn damaged(path: &Path, reason: &'static str) -> Error {
        Error::Damaged {
            path: path.display().to_string(),
            reason,
        }
    }

    /// Returns whether the operating system or the disk failed. The file's content is then unknown.
    #[must_use]
    pub fn is_io(&self) -> bool {
        matches!(
            self,
            Error::Io { .. } | Error::Wal(ferrolite_wal::Error::Io { .. })
        )
    }

    /// Returns whether disk space or file descriptors ran out. The operation may succeed later.
    #[must_use]
    pub fn is_full(&self) -> bool {
        match self {
            Error::Io { source, .. } => is_disk_full(source) || is_out_of_descriptors(source),
            Error::Wal(error) => error.is_full(),
            _ => false,
        }
    }

    /// Returns whether durable data is corrupt. It must be restored from a peer or a backup.
    #[must_use]
    pub fn is_damaged(&self) -> bool {
        match self {
            Error::Damaged { .. } | Error::Rot(_) => true,
            Error::Wal(error) => error.is_damaged(),
            _ => false,
        }
    }

    /// Returns whether a page failed its checksum. It can be repaired with a copy from another node.
    #[must_use]
    pub fn is_corrupt_page(&self) -> bool {
        match self {
            Error::Rot(_) => true,
            Error::Io { source, .. } => CorruptPage::of(source).is_some(),
            _ => false,
        }
    }

    /// Returns whether the snapshot stream is at fault rather than this node. Request it again from the sink's offset,
    /// or restart the transfer.
    #[must_use]
    pub fn is_corrupt(&self) -> bool {
        matches!(
            self,
            Error::Stream { .. } | Error::OutOfOrder { .. } | Error::Incomplete { .. }
        )
    }

    /// Returns whether a complete snapshot must first be applied and cleared.
    #[must_use]
    pub fn is_install_pending(&self) -> bool {
        matches!(
            self,
            Error::InstallPending { .. } | Error::NotApplied { .. }
        )
    }

    /// Returns whether a newer release wrote the data.
    #[must_use]
    pub fn is_newer_format(&self) -> bool {
        matches!(
            self,
            Error::NewerFormat { .. } | Error::Wal(ferrolite_wal::Error::NewerFormat { .. })
        )
    }

    /// Returns whether the file is not an SQLite database that can be replicated, or is structurally corrupt.
    #[must_use]
    pub fn is_not_a_database(&self) -> bool {
        matches!(self, Error::NotADatabase { .. } | Error::Unsound { .. })
    }

    /// Returns whether the caller passed an invalid argument, so that a retry cannot succeed.
    #[must_use]
    pub fn is_refused(&self) -> bool {
        match self {
            Error::Name { .. }
            | Error::Refused { .. }
            | Error::TooLarge { .. }
            | Error::OtherPage { .. } => true,
            Error::Wal(error) => error.is_refused(),
            _ => false,
        }
    }
}

/// Fails with [`Error::TooLarge`] if `len` exceeds `max`.
pub(crate) fn check_limit(what: &'static str, len: u64, max: u64) -> Result<(), Error> {
    if len > max {
        return Err(Error::TooLarge { what, len, max });
    }
    Ok(())
}

/// Fails with [`Error::NewerFormat`] if the version `found` in `path` is not supported.
pub(crate) fn check_version(path: &Path, found: u32, supported: u32) -> Result<(), Error> {
    if found > supported {
        return Err(Error::NewerFormat {
            path: path.display().to_string(),
            found,
            supported,
        });
    }
    Ok(())
}

/// Adds the operation and the path to the message of an I/O error.
pub(crate) fn named(operation: &str, path: &Path, error: io::Error) -> io::Error {
    let message = format!("cannot {operation} {}: {error}", path.display());
    io::Error::new(error.kind(), message)
}
