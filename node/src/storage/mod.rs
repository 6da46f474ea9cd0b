//! Storage: the data directory, and the code that reads and writes it.
//!
//! [`open`](open()) opens the directory, and [`store`] holds its parts. [`log_writer`] is the only writer of the log.
//! [`redo`] writes committed pages from the log into the database files that no SQL engine has open. [`pages`],
//! [`page_image_cache`] and [`anchors`] deal with the encoding of pages in the log. [`snapshot`] copies files between
//! nodes. [`scrub`] finds corrupt pages, and [`repair`] restores them. [`proof`] shows that the files belong
//! together. Nothing here depends on which node is the leader.

pub(crate) mod anchors;
pub(crate) mod backup_hold;
pub(crate) mod capacity;
pub(crate) mod commit_times;
pub(crate) mod deletion;
pub(crate) mod disk_space;
pub(crate) mod dqlite_migration;
#[cfg(feature = "encryption")]
pub mod encryption;
pub(crate) mod files;
pub(crate) mod identity;
pub(crate) mod initial_state;
pub mod inspection;
pub(crate) mod log_writer;
pub(crate) mod membership;
pub(crate) mod open;
pub(crate) mod page_image_cache;
pub(crate) mod pages;
pub(crate) mod proof;
pub(crate) mod recovered_members;
pub mod recovery;
pub(crate) mod redo;
pub(crate) mod repair;
pub(crate) mod scrub;
pub(crate) mod snapshot;
mod spill;
pub(crate) mod store;

use std::time::Duration;

pub(crate) use self::open::open;

/// Retry delay on a full disk.
pub(crate) const DISK_FULL_RETRY_DELAY: Duration = Duration::from_millis(250);

/// What a disk-writing thread, or its task in a simulation, does after a step of its loop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    /// All work is done; wait for more.
    Wait,
    /// The disk is full; repeat the step after this delay.
    Retry(Duration),
    /// Exit.
    End,
}

impl Next {
    /// Repeats `step`, sleeping between retries, until all work is done. Returns whether the thread continues.
    pub(crate) fn run_until_idle(mut step: impl FnMut() -> Self) -> bool {
        loop {
            match step() {
                Self::Wait => return true,
                Self::Retry(pause) => std::thread::sleep(pause),
                Self::End => return false,
            }
        }
    }
}

/// The receiver of the completions of the disk-writing threads.
pub(crate) trait Completions<T> {
    /// Queues a completion for the next [`drive`](Self::drive).
    fn post(&self, done: T);

    /// [Queues](Self::post) a completion and processes it.
    fn send(&self, done: T) {
        self.post(done);
        self.drive();
    }

    /// Processes the queued completions on this thread, unless another thread already does.
    fn drive(&self);

    /// Whether the replica has stopped, so that a thread waiting for disk space may give up.
    fn has_stopped(&self) -> bool;

    /// Whether no statement has run recently.
    fn is_quiet(&self) -> bool;
}
