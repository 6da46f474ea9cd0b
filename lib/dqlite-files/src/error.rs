//! Errors and their locations in files.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The result of reading a directory or a part of it.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A byte position in a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    /// The file's path.
    pub path: Arc<Path>,
    /// The byte offset.
    pub offset: u64,
    /// Whether the offset refers to the decompressed content of the file.
    pub unpacked: bool,
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { path, offset, .. } = self;
        let unpacked = if self.unpacked {
            " of the decompressed data"
        } else {
            ""
        };
        write!(f, "{}, byte {offset}{unpacked}", path.display())
    }
}

/// An error while reading a directory or writing its databases.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A file is corrupt, truncated, or of an unknown version.
    #[error("{place}: expected {expected}")]
    Damaged {
        /// Where the problem was detected.
        place: Location,
        /// What was expected there, usually with what was found instead.
        expected: String,
    },
    /// An I/O operation failed.
    #[error("cannot {doing} {place}: {source}")]
    Io {
        /// The operation, such as "read" or "write".
        doing: &'static str,
        /// The file and offset.
        place: Location,
        /// The underlying error.
        source: io::Error,
    },
    /// A node is using the directory.
    #[error("a dqlite node is running on {}; stop it first", path.display())]
    Running {
        /// The directory's path.
        path: PathBuf,
    },
}

impl Error {
    /// Returns a function that wraps an I/O error for offset 0 of `path`.
    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let place = Location::start(path);
        move |source| place.failed(doing, source)
    }
}

impl Location {
    /// Returns the location of a file's first byte.
    pub(crate) fn start(path: impl Into<Arc<Path>>) -> Self {
        Self {
            path: path.into(),
            offset: 0,
            unpacked: false,
        }
    }

    /// Returns an [`Error::Io`] for this location.
    pub(crate) fn failed(self, doing: &'static str, source: io::Error) -> Error {
        Error::Io {
            doing,
            place: self,
            source,
        }
    }

    /// Returns an [`Error::Damaged`] for this location.
    pub(crate) fn expected(&self, expected: impl Into<String>) -> Error {
        Error::Damaged {
            place: self.clone(),
            expected: expected.into(),
        }
    }
}
