//! The lock by which nodes of dqlite are kept from a directory while it is read.

use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::path::Path;

use crate::error::{Error, Result};

const NAME: &str = "dqlite-lock";

/// Keeps nodes from starting until it is dropped, if they are of a version that looks.
#[derive(Debug)]
pub(crate) struct Lock(File);

impl Lock {
    /// There is none in a directory that no such version has used.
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
            // Some file systems have no locks; then dqlite does not run there.
            Ok(()) | Err(TryLockError::Error(_)) => Ok(Some(Self(file))),
        }
    }
}

impl Drop for Lock {
    /// To close the file would not do: a child that the host has forked has it open, too.
    fn drop(&mut self) {
        // Should it fail, the lock still ends with the last descriptor.
        drop(self.0.unlock());
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Protects: the way back to dqlite in a program that starts others all the time, as LXD does.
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
