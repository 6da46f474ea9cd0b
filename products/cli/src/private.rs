//! Creates files and directories that only their owner can access, for copies of a cluster's data.

use std::fs::{DirBuilder, OpenOptions};
use std::io;
use std::path::Path;

/// Options that give a new file mode 0600. An existing file keeps its mode.
#[must_use]
pub fn file() -> OpenOptions {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options
}

/// Creates a directory and its missing parents with mode 0700. Existing directories keep their modes.
///
/// # Errors
/// If the file system reports one.
pub fn create_dir_all(path: &Path) -> io::Result<()> {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(path)
}

/// A builder of temporary directories with mode 0700.
#[must_use]
pub fn temporary_directory(prefix: &str) -> tempfile::Builder<'_, 'static> {
    let mut builder = tempfile::Builder::new();
    builder.prefix(prefix);
    #[cfg(unix)]
    builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
    builder
}
