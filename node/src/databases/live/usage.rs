//! When an open database was last used, and whether its sessions should release it.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Usage {
    /// The [registry's clock](super::Registry::touch) at the last use.
    last: AtomicU64,
    is_release_requested: AtomicBool,
    /// References that queued checkpoints hold. They do not count as use.
    pub(super) checkpoints: AtomicUsize,
}

impl Usage {
    pub(super) fn touch(&self, now: u64) {
        // Most statements change nothing here, so the cache line stays shared.
        if self.last() != now || self.is_release_requested() {
            self.last.store(now, Ordering::Relaxed);
            self.is_release_requested.store(false, Ordering::Relaxed);
        }
    }

    pub(crate) fn last(&self) -> u64 {
        self.last.load(Ordering::Relaxed)
    }

    /// Requests that idle sessions release the database, until it is used again. Returns false if that was already
    /// requested.
    pub(crate) fn request_release(&self) -> bool {
        !self.is_release_requested.swap(true, Ordering::Relaxed)
    }

    pub(crate) fn is_release_requested(&self) -> bool {
        self.is_release_requested.load(Ordering::Relaxed)
    }

    /// A [queued checkpoint](super::Registry::for_checkpoint) is about to drop its reference.
    pub(crate) fn checkpoint_done(&self) {
        self.checkpoints.fetch_sub(1, Ordering::Relaxed);
    }
}
