//! The file `dqlite-lock`, with which dqlite and this library exclude each other from a data directory.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use crate::error::Error;

const FILE: &str = "dqlite-lock";

/// An exclusive `flock` on the file. Dropping it removes the file, unless that existed before.
#[derive(Debug)]
pub(crate) struct DirectoryLock {
    file: File,
    path: PathBuf,
    is_new: bool,
}

impl DirectoryLock {
    /// Locks a data directory, or fails if it is in use.
    pub(crate) fn acquire(directory: &Path) -> Result<Self, Error> {
        let path = directory.join(FILE);
        loop {
            let (file, is_new) = open(&path).map_err(|error| {
                Error::failed(format!("cannot open {}: {error}", path.display()))
            })?;
            match file.try_lock() {
                Ok(()) if is_at(&file, &path) => return Ok(Self { file, path, is_new }),
                // The previous owner has removed the file since it was opened.
                Ok(()) => {}
                // Programs may match on dqlite's message.
                Err(TryLockError::WouldBlock) => {
                    return Err(Error::failed("couldn't lock the raft directory"));
                }
                Err(TryLockError::Error(error)) => {
                    let path = path.display();
                    return Err(Error::failed(format!("cannot lock {path}: {error}")));
                }
            }
        }
    }
}

/// Opens or creates the file. Also returns whether it was created.
fn open(path: &Path) -> io::Result<(File, bool)> {
    let mut options = File::options();
    options.read(true).write(true).mode(0o600);
    match options.clone().create_new(true).open(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            Ok((options.create(true).truncate(false).open(path)?, false))
        }
        created => Ok((created?, true)),
    }
}

/// Whether `path` still refers to `file`.
fn is_at(file: &File, path: &Path) -> bool {
    match (file.metadata(), path.metadata()) {
        (Ok(open), Ok(named)) => (open.dev(), open.ino()) == (named.dev(), named.ino()),
        (_, Err(error)) => error.kind() != ErrorKind::NotFound,
        (Err(_), Ok(_)) => true,
    }
}

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        if self.is_new
            && is_at(&self.file, &self.path)
            && let Err(error) = fs::remove_file(&self.path)
        {
            log::warn!(path:% = self.path.display(), error:%; "cannot remove the lock file");
        }
        // Closing is not enough while a forked child has the descriptor too.
        if let Err(error) = self.file.unlock() {
            log::warn!(path:% = self.path.display(), error:%; "cannot release the lock file");
        }
    }
}
