//! The data directory: everything that a node has on its disk, and the code that reads and writes it.
//!
//! [`open`](open()) opens it, and [`store`] holds its parts. [`log_writer`] is the only writer of the log. [`redo`] writes
//! committed pages from the log into the database files where no SQL engine has them open; [`pages`], [`page_image_cache`] and
//! [`anchors`] are about how pages stand in the log. [`snapshot`] copies files between nodes, and [`scrub`] finds pages that
//! have rotted, which [`repair`] puts back. Nothing here knows who leads.

pub(crate) mod anchors;
pub(crate) mod backup_hold;
pub(crate) mod capacity;
pub(crate) mod commit_times;
pub(crate) mod deletion;
pub(crate) mod disk_space;
pub(crate) mod dqlite_migration;
pub(crate) mod files;
pub(crate) mod identity;
pub(crate) mod initial_state;
pub mod inspection;
pub(crate) mod log_writer;
pub(crate) mod membership;
pub(crate) mod open;
pub(crate) mod page_image_cache;
pub(crate) mod pages;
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

/// How long to wait for room on a full disk before the next try.
pub(crate) const FULL_PAUSE: Duration = Duration::from_millis(250);

/// What a thread that writes to the disk does after a step of its loop. In a simulation it is a task, which does the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    /// Everything is done: it waits for more to do.
    Wait,
    /// There was no room on the disk: it repeats the step after this time.
    Retry(Duration),
    /// It ends.
    End,
}

impl Next {
    /// Takes steps, and sleeps between them, until everything is done. Returns whether the thread goes on.
    pub(crate) fn work_off(mut step: impl FnMut() -> Self) -> bool {
        loop {
            match step() {
                Self::Wait => return true,
                Self::Retry(pause) => std::thread::sleep(pause),
                Self::End => return false,
            }
        }
    }
}

/// Where the threads that write to the disk report what they have done.
pub(crate) trait Completions<T> {
    /// Leaves a report, to be looked at with the next [`drive`](Self::drive).
    fn post(&self, done: T);

    /// [Leaves](Self::post) a report, and has it looked at.
    fn send(&self, done: T) {
        self.post(done);
        self.drive();
    }

    /// Has the reports looked at, by this thread if no other does it already.
    fn drive(&self);

    /// Whether nobody needs the work any more: who waits for room on a full disk may give up.
    fn has_stopped(&self) -> bool;

    /// Whether no statement has come for a moment.
    fn is_quiet(&self) -> bool;
}
