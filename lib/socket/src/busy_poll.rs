//! Who in this process polls for a message instead of sleeping. Half of the processors are left to others.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Somebody who looks out.
pub(crate) struct BusyPollPermit;

static POLLERS: AtomicUsize = AtomicUsize::new(0);
static MAX_POLLERS: LazyLock<usize> = LazyLock::new(|| {
    let processors = std::thread::available_parallelism();
    (processors.map_or(1, usize::from) / 2).max(1)
});

impl BusyPollPermit {
    pub(crate) fn begin() -> Option<Self> {
        let relaxed = Ordering::Relaxed;
        let one_more = |others: usize| (others < *MAX_POLLERS).then_some(others + 1);
        let begun = POLLERS.fetch_update(relaxed, relaxed, one_more);
        begun.ok().map(|_| Self)
    }
}

impl Drop for BusyPollPermit {
    fn drop(&mut self) {
        POLLERS.fetch_sub(1, Ordering::Relaxed);
    }
}
