//! What can be wrong with a directory, and where.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The result of reading a directory or a part of it.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// A byte of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Location {
    /// The file.
    pub path: Arc<Path>,
    /// The byte, from 0.
    pub offset: u64,
    /// Whether the byte is counted in what a compressed file unpacks to.
    pub unpacked: bool,
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { path, offset, .. } = self;
        let unpacked = if self.unpacked {
            " of what it unpacks to"
        } else {
            ""
        };
        write!(f, "{}, byte {offset}{unpacked}", path.display())
    }
}

/// Why a directory cannot be read, or its databases cannot be written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A file is damaged, missing a part, or of an unknown version.
    #[error("{place}: expected {expected}")]
    Damaged {
        /// Where that shows.
        place: Location,
        /// What should be there, and mostly what is there instead.
        expected: String,
    },
    /// The system has refused something.
    #[error("cannot {doing} {place}: {source}")]
    Io {
        /// What was being done: "read" or "write".
        doing: &'static str,
        /// To what.
        place: Location,
        /// The system's reason.
        source: io::Error,
    },
    /// A node is using the directory.
    #[error("a dqlite node is running on {}; stop it first", path.display())]
    Running {
        /// The directory.
        path: PathBuf,
    },
}

impl Error {
    /// An error of the system, at the beginning of a file or directory.
    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let place = Location {
            path: path.into(),
            offset: 0,
            unpacked: false,
        };
        move |source| Self::Io {
            doing,
            place,
            source,
        }
    }
}

impl Location {
    /// The error that something else should be here.
    pub(crate) fn expected(self, expected: impl Into<String>) -> Error {
        Error::Damaged {
            place: self,
            expected: expected.into(),
        }
    }
}
