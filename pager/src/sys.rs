//! Operating-system-specific calls: file permissions, paths and renames.

use std::io;
use std::path::{Path, PathBuf};

use ferrolite_wal::backend::paths;
pub(crate) use ferrolite_wal::backend::{
    is_removed, private_file_options, remove_file, sync_directory,
};

use crate::naming::is_device_name;

/// Returns the path of the file `name` in `directory`.
pub(crate) fn entry_path(directory: &Path, name: &str) -> io::Result<PathBuf> {
    if cfg!(windows) && is_device_name(name) {
        // An earlier release created this file on Linux. Only a verbatim path reaches it instead of the device.
        return Ok(directory.canonicalize()?.join(name));
    }
    Ok(directory.join(name))
}

/// Renames a file over another, which may be open. On Windows, a crash may leave `to` removed and `from` in place.
pub(crate) fn replace_file(from: &Path, to: &Path) -> io::Result<()> {
    match paths::replace(from, to) {
        // Only NTFS can replace an open file.
        Err(error)
            if cfg!(windows) && error.kind() == io::ErrorKind::PermissionDenied && to.is_file() =>
        {
            remove_file(to)?;
            paths::replace(from, to)
        }
        renamed => renamed,
    }
}
