//! The retention hold on log entries that the [backup](crate::backup) still needs.
//!
//! The backup reports its position, and the replica does not truncate the log beyond it. In the other direction, the
//! replica reports a database deletion whose purge waits for the backup.

use std::sync::atomic::{AtomicU64, Ordering};

use ferrolite_consensus::Index;
use tokio::sync::watch;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct BackupHold {
    through: AtomicU64,
    awaited: watch::Sender<Index>,
}

impl BackupHold {
    /// A backup is assumed to have nothing until it reports otherwise. Without a backup, no entry is held.
    pub(crate) fn new(has_backup: bool) -> Self {
        Self {
            through: AtomicU64::new(if has_backup { 0 } else { Index::MAX }),
            awaited: watch::Sender::new(0),
        }
    }

    /// The last entry that is known to be in the backup.
    pub(crate) fn through(&self) -> Index {
        self.through.load(Ordering::Relaxed)
    }

    pub(crate) fn set_through(&self, index: Index) {
        self.through.store(index, Ordering::Relaxed);
    }

    /// The last entry that may leave the log. The last uploaded entry stays, so that the next leader can compare it with the backup.
    pub(crate) fn truncation_limit(&self) -> Index {
        self.through().saturating_sub(1)
    }

    /// Reports that a purge waits until the backup has the entry `index`; 0 if no purge waits.
    pub(crate) fn set_awaited(&self, index: Index) {
        self.awaited
            .send_if_modified(|awaited| std::mem::replace(awaited, index) != index);
    }

    /// The entry for which a purge waits, if the backup lacks it.
    pub(crate) fn awaited(&self) -> Option<Index> {
        Some(*self.awaited.borrow()).filter(|awaited| *awaited > self.through())
    }

    /// Returns when a purge waits for the backup.
    pub(crate) async fn until_awaited(&self) {
        let mut awaited = self.awaited.subscribe();
        // Cannot fail: `self` owns the sender.
        drop(awaited.wait_for(|index| *index > self.through()).await);
    }
}
