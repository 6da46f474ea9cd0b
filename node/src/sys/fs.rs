//! File system calls: positioned I/O, permissions and free space.
//!
//! On Windows, files inherit the access control list of their directory instead of getting a mode.
#![cfg_attr(windows, allow(unused_mut))]

use std::fs::DirBuilder;
use std::io;
#[cfg(unix)]
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

pub(crate) use ferrolite_wal::backend::{FileExt, sync_directory};

/// Returns a builder for directories that only their owner can access.
pub(crate) fn private_directory() -> DirBuilder {
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    builder.mode(0o700);
    builder
}

/// Returns the total and the available bytes of the file system that contains `path`.
pub(crate) fn space(path: &Path) -> io::Result<(u64, u64)> {
    ferrolite_wal::backend::paths::space(path).map(|it| (it.total, it.free))
}
