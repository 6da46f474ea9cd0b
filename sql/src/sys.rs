//! Operating-system-specific calls.

use std::fs::OpenOptions;
use std::os::unix::fs::OpenOptionsExt;

/// Returns options that create a file which only its owner can read and write.
pub(crate) fn private_file_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.mode(0o600);
    options
}
