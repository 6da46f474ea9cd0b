//! The errors of this crate. None of them contains a key.

use std::io;

/// Why keys cannot be loaded, or a directory cannot be unlocked or converted.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The source of the keys has failed, or has returned something else.
    #[error("cannot load the encryption key from {origin}: {reason}")]
    Source {
        /// A description of the source.
        origin: String,
        /// What went wrong.
        reason: String,
    },
    /// The keyring is intact, and none of the keys unwraps it.
    #[error(
        "wrong encryption key: the directory was encrypted with another one. After a rotation, list the previous key below the new one"
    )]
    WrongKey,
    /// Files are encrypted, but their keyring does not exist.
    #[error(
        "the directory is encrypted, but its file `keys` is missing; restore that file, or replace the node"
    )]
    NoKeyring,
    /// Some files are not yet encrypted with the current data key.
    #[error(
        "a change of the directory's encryption was interrupted; repeat that command, or start the node with its key"
    )]
    Interrupted,
    /// The keyring cannot be read or written.
    #[error(transparent)]
    Keyring(#[from] ferrolite_wal::Error),
    /// Another operation has failed.
    #[error("{what}: {source}")]
    Io {
        /// The operation.
        what: String,
        /// The operating system's error.
        source: io::Error,
    },
}

impl Error {
    pub(crate) fn io(what: impl Into<String>, source: io::Error) -> Self {
        let what = what.into();
        Self::Io { what, source }
    }
}
