//! Exclusive access to a data directory.
//!
//! A copy that keeps symbolic links has its own lock file, but shares the linked files with the original. The lock file names the
//! original, so such a copy is refused. A running node also locks its linked subdirectories, in case the copy lacks that file.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};

use ferrolite_wal::backend::{DirBackend, Location};

use super::IDENTITY_FILE;
use crate::error::Error;
use crate::sys::fs::is_same_directory;

/// The subdirectories that may be on other disks.
const LINKABLE: [&str; 2] = ["log", "databases"];

/// Locks on the targets of a data directory's links, held until dropped.
#[derive(Debug)]
pub(super) struct LinkLocks(Vec<File>);

impl LinkLocks {
    /// Skips targets that cannot be locked: some systems lock only regular files.
    fn acquire(directory: &Path) -> Result<Self, ferrolite_wal::Error> {
        let links = LINKABLE.iter().map(|name| directory.join(name));
        let mut targets: Vec<_> = links
            .filter(|path| path.is_symlink())
            .filter_map(|path| path.canonicalize().ok())
            .collect();
        targets.dedup();
        let mut locks = Self(Vec::new());
        for target in targets {
            let Ok(file) = File::open(&target) else {
                continue;
            };
            if let Err(TryLockError::WouldBlock) = file.try_lock() {
                return Err(ferrolite_wal::Error::InUse {
                    directory: target.display().to_string(),
                    process: None,
                });
            }
            locks.0.push(file);
        }
        Ok(locks)
    }
}

impl Drop for LinkLocks {
    /// Closing is not enough while a forked child still has the descriptors.
    fn drop(&mut self) {
        self.0.iter().for_each(|file| drop(file.unlock()));
    }
}

/// Locks a data directory. Fails if a node uses it, or if it shares files with another.
pub(super) fn lock(directory: Location) -> Result<(DirBackend, LinkLocks), Error> {
    refuse_shared(directory.path())?;
    let root = DirBackend::open(directory)?;
    let links = LinkLocks::acquire(root.path())?;
    Ok((root, links))
}

/// Locks a data directory for a command.
pub(crate) fn lock_stopped(directory: impl Into<Location>) -> Result<DirBackend, Error> {
    lock(directory.into()).map(|(root, _)| root)
}

fn refuse_shared(directory: &Path) -> Result<(), Error> {
    // A bind mount gives one directory two paths.
    let is_other =
        |it: &PathBuf| it.join(IDENTITY_FILE).exists() && !is_same_directory(it, directory);
    let Some(original) = DirBackend::last_path(directory).filter(is_other) else {
        return Ok(());
    };
    let Some(link) = shared_link(directory, &original) else {
        return Ok(());
    };
    let (directory, original, link) = (directory.display(), original.display(), link.display());
    Err(Error::Fenced(format!(
        "{directory} is a copy of {original}, and would change its data through the link {link}. Copy it again with `cp -aL`. If the \
         copy replaces the original, delete or rename the original"
    )))
}

/// Finds a link below `copy` that leads to the same place as its counterpart below `original`.
fn shared_link(copy: &Path, original: &Path) -> Option<PathBuf> {
    copy.read_dir().ok()?.flatten().find_map(|entry| {
        let (own, other, kind) = (
            entry.path(),
            original.join(entry.file_name()),
            entry.file_type().ok()?,
        );
        match kind.is_dir() {
            true => shared_link(&own, &other),
            false => (kind.is_symlink()
                && own.canonicalize().ok()? == other.canonicalize().ok()?)
            .then_some(own),
        }
    })
}
