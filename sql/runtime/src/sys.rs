//! Operating-system-specific calls.

use std::fs::OpenOptions;

#[cfg(unix)]
use std::os::unix::fs::OpenOptionsExt;

/// Returns options that create a file which only its owner can read and write, on Unix.
#[cfg_attr(not(unix), allow(unused_mut))]
pub fn private_file_options() -> OpenOptions {
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    options.mode(0o600);
    options
}
