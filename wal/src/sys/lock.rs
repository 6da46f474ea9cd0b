//! A file lock that is released explicitly on drop.
//!
//! The lock belongs to the open file description, which a forked child shares until it calls `exec`. If the file were
//! only closed, a node that restarts within a process could find its own directory locked because another thread has
//! just forked.

use std::fs::File;

/// A locked file that is unlocked on drop.
#[derive(Debug)]
pub(crate) struct LockedFile(pub(crate) File);

impl Drop for LockedFile {
    fn drop(&mut self) {
        // If this fails, the lock is still released when the last descriptor is closed.
        drop(self.0.unlock());
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// A node can restart inside a program that constantly spawns child processes, as LXD does.
    #[test]
    fn a_child_does_not_keep_the_lock() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let locked = LockedFile(file.reopen().unwrap());
        locked.0.lock().unwrap();
        let _inherited = locked.0.try_clone().unwrap();
        assert!(file.as_file().try_lock().is_err());
        drop(locked);
        file.as_file().try_lock().unwrap();
    }
}
