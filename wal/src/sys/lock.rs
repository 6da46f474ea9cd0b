//! The lock on a directory, which ends when its holder says so.
//!
//! A lock belongs to the open file, and a child process has all open files of its parent until it runs another program. If the file were
//! only closed, a node that is stopped and started again could find its own directory taken, because another thread has just forked.

use std::fs::File;

/// A file that is locked until this is dropped.
#[derive(Debug)]
pub(crate) struct LockedFile(pub(crate) File);

impl Drop for LockedFile {
    fn drop(&mut self) {
        // Should it fail, the lock still ends with the last descriptor.
        drop(self.0.unlock());
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Protects: a node that is started again in a program that starts others all the time, as LXD does.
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
