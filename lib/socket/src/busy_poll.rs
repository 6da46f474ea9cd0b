//! A process-wide limit on busy polling. At most half of the processors poll at a time.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A permit to busy-poll, released on drop.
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
