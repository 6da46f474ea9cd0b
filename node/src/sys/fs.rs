//! File system calls: positioned I/O, permissions and free space.
//!
//! On Windows, files inherit the access control list of their directory instead of getting a mode.

pub(crate) use ferrolite_wal::backend::paths::space;
pub(crate) use ferrolite_wal::backend::{FileExt, private_directory_builder, sync_directory};
