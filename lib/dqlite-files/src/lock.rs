//! The lock that keeps dqlite nodes out of a directory while it is read.

use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::path::Path;

use crate::error::{Error, Result};

const NAME: &str = "dqlite-lock";

/// Prevents nodes from starting until it is dropped. Old dqlite versions ignore the lock.
#[derive(Debug)]
pub(crate) struct Lock(File);

impl Lock {
    /// Acquires the lock. Returns `None` if there is no lock file, as in directories of old versions.
    pub(crate) fn take(directory: &Path) -> Result<Option<Self>> {
        let path = directory.join(NAME);
        let file = match File::open(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            file => file.map_err(Error::io("read", &path))?,
        };
        match file.try_lock_shared() {
            Err(TryLockError::WouldBlock) => Err(Error::Running {
                path: directory.to_owned(),
            }),
            // Some file systems have no locks, but then dqlite cannot run on them either.
            Ok(()) | Err(TryLockError::Error(_)) => Ok(Some(Self(file))),
        }
    }
}

impl Drop for Lock {
    /// Unlocks explicitly. Closing the file is not enough, because a forked child process may have inherited it.
    fn drop(&mut self) {
        // If this fails, the lock is still released when the last descriptor is closed.
        drop(self.0.unlock());
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// A program that forks frequently, such as LXD, must be able to fall back to dqlite.
    #[test]
    fn a_child_does_not_keep_the_lock() {
        let directory = tempfile::tempdir().unwrap();
        let of_dqlite = File::create(directory.path().join(NAME)).unwrap();
        let lock = Lock::take(directory.path()).unwrap().unwrap();
        let _inherited = lock.0.try_clone().unwrap();
        assert!(of_dqlite.try_lock().is_err());
        drop(lock);
        of_dqlite.try_lock().unwrap();
    }
}
