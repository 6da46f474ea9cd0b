//! Operating-system-specific calls: file permissions.

use std::fs::OpenOptions;

/// Returns options that restrict a newly created file to its owner.
#[cfg_attr(not(unix), allow(unused_mut))]
pub(crate) fn private_file_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options
}
