//! Creates files and directories that only their owner can access, for copies of a cluster's data.

use std::fs::OpenOptions;
use std::io;
use std::path::Path;

use ferrolite_wal::backend::{private_directory_builder, private_file_options};

use crate::sys;

/// Options that give a new file mode 0600. An existing file keeps its mode.
#[must_use]
pub fn file() -> OpenOptions {
    private_file_options()
}

/// Creates a directory and its missing parents with mode 0700. Existing directories keep their modes.
///
/// # Errors
/// Returns any file system error.
pub fn create_dir_all(path: &Path) -> io::Result<()> {
    private_directory_builder().recursive(true).create(path)
}

/// A builder of temporary directories with mode 0700.
pub(crate) fn temporary_directory(prefix: &str) -> tempfile::Builder<'_, 'static> {
    let mut builder = sys::private_temporary_builder();
    builder.prefix(prefix);
    builder
}
