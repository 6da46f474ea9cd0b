//! The Unix implementation of the [parent module](super).

use std::fs::{self, DirBuilder, DirEntry, File, OpenOptions};
use std::io;
pub use std::os::unix::fs::FileExt;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

/// Error number: the system has reached its limit of open files. The same on every Unix.
pub(crate) const ENFILE: i32 = 23;
/// Error number: the process has reached its limit of open files. The same on every Unix.
pub(crate) const EMFILE: i32 = 24;

pub(super) fn private_file_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(0o600);
    options
}

/// Creates a directory that is accessible to its owner only. The parent must exist.
pub(crate) fn create_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().mode(0o700).create(path)
}

/// Opens a directory for a sync. This is a separate step because it may be retried, unlike the sync.
pub(crate) fn open_directory(path: &Path) -> io::Result<File> {
    File::open(path)
}

/// Removes the name of a file, which is free for reuse at once. Open handles remain valid.
///
/// # Errors
/// Returns the operating system's error.
pub fn remove_file(path: &Path) -> io::Result<()> {
    fs::remove_file(path)
}

/// Returns whether `entry` is left over from [`remove_file`], which happens only on Windows.
#[must_use]
pub fn is_removed(_entry: &DirEntry) -> bool {
    false
}
