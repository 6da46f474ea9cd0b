//! File system calls: positioned I/O, permissions and free space.
//!
//! On Windows, files inherit the access control list of their directory instead of getting a mode.

pub(crate) use ferrolite_wal::backend::paths::space;
pub(crate) use ferrolite_wal::backend::{
    FileExt, private_directory_builder, private_file_options, sync_directory,
};

/// The user ID of a file's owner.
#[cfg(unix)]
pub(crate) fn owner(metadata: &std::fs::Metadata) -> u32 {
    std::os::unix::fs::MetadataExt::uid(metadata)
}

/// The same for all files: each user has a temporary directory of their own.
#[cfg(not(unix))]
pub(crate) fn owner(_: &std::fs::Metadata) -> u32 {
    0
}

/// Whether two paths lead to one directory, also through a bind mount.
pub(crate) fn is_same_directory(one: &std::path::Path, other: &std::path::Path) -> bool {
    #[cfg(unix)]
    let identity = |path: &std::path::Path| {
        use std::os::unix::fs::MetadataExt;
        path.metadata().map(|it| (it.dev(), it.ino())).ok()
    };
    #[cfg(not(unix))]
    let identity = |path: &std::path::Path| path.canonicalize().ok();
    identity(one) == identity(other)
}
