//! Limits on busy polling. At most half of the processors poll at a time, and a socket backs off when polling fails.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The longest backoff, in messages.
const MAX_SKIPPED_MESSAGES: u32 = 128;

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

/// Skips polling on a socket for exponentially more messages while it keeps failing.
///
/// One failure skips nothing. The peer has then fallen asleep too, and both ends must poll at the same time to recover.
#[derive(Debug, Default)]
pub(crate) struct Backoff {
    /// The number of messages to skip after the next failure.
    penalty: u32,
    remaining: u32,
}

impl Backoff {
    /// Returns whether to poll for the next message.
    pub(crate) fn should_poll(&mut self) -> bool {
        let is_due = self.remaining == 0;
        self.remaining = self.remaining.saturating_sub(1);
        is_due
    }

    pub(crate) fn succeeded(&mut self) {
        self.penalty /= 2;
    }

    pub(crate) fn failed(&mut self) {
        self.remaining = self.penalty;
        self.penalty = (2 * self.penalty).clamp(1, MAX_SKIPPED_MESSAGES);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn skipped_after_failure(backoff: &mut Backoff) -> usize {
        backoff.failed();
        (0..1000).take_while(|_| !backoff.should_poll()).count()
    }

    #[test]
    fn backoff_grows_with_failures_and_recovers() {
        let mut backoff = Backoff::default();
        let skipped = [(); 10].map(|()| skipped_after_failure(&mut backoff));
        assert_eq!(skipped, [0, 1, 2, 4, 8, 16, 32, 64, 128, 128]);
        (0..8).for_each(|_| backoff.succeeded());
        assert_eq!(skipped_after_failure(&mut backoff), 0);
    }
}
