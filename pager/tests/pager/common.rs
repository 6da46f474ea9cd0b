//! Shared helpers of the snapshot and verification tests.

use std::path::Path;

/// Returns a temporary directory, in memory if possible, because these tests sync in each of many states.
pub fn directory() -> tempfile::TempDir {
    let memory = Path::new("/dev/shm");
    if memory.is_dir() {
        tempfile::tempdir_in(memory).unwrap()
    } else {
        tempfile::tempdir().unwrap()
    }
}
