//! Whether anybody does anything with the node.
//!
//! As long as statements run, the replica's own thread looks around many times a second, so that [peers are
//! heard](crate::scheduling::io_watchdog) beside them. When none has come for a moment it sleeps until something is
//! [due](super::deadline), and the next statement wakes it. To find out whether it has to costs that statement a look at one value.
//! After some seconds the cluster is [at rest](ferrolite_consensus::Raft::set_at_rest).

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct IdleTracker {
    /// A statement has come since the thread last looked.
    had_activity: AtomicBool,
    /// The thread sleeps, or is about to, until it is woken.
    is_parked: AtomicBool,
    /// When it last saw that there were statements. Only the thread itself looks at this.
    last_activity_ms: AtomicU64,
}

impl IdleTracker {
    /// A statement comes. Says whether the thread has to be woken for it.
    pub(super) fn note_activity(&self) -> bool {
        if self.had_activity.load(Ordering::SeqCst) {
            return false;
        }
        self.had_activity.store(true, Ordering::SeqCst);
        self.is_parked.swap(false, Ordering::SeqCst)
    }

    /// The thread is up. Returns for how long no statement has come, in milliseconds.
    pub(super) fn quiet_ms(&self, now: u64) -> u64 {
        self.is_parked.store(false, Ordering::SeqCst);
        if self.had_activity.swap(false, Ordering::SeqCst) {
            self.last_activity_ms.store(now, Ordering::Relaxed);
        }
        now.saturating_sub(self.last_activity_ms.load(Ordering::Relaxed))
    }

    /// Whether no statement has come for a moment.
    pub(super) fn is_quiet(&self) -> bool {
        self.is_parked.load(Ordering::Relaxed)
    }

    /// The thread wants to sleep until it is woken. Says whether it may: a statement that has come meanwhile wakes nobody.
    pub(super) fn try_park(&self) -> bool {
        self.is_parked.store(true, Ordering::SeqCst);
        // Each side writes first and then looks at what the other writes, so one of the two sees the other.
        !self.had_activity.load(Ordering::SeqCst)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whoever comes is seen, before the thread lies down or after, and wakes it once.
    #[test]
    fn nobody_is_missed() {
        let rest = IdleTracker::default();
        assert_eq!(rest.quiet_ms(700), 700);
        assert!(!rest.note_activity(), "nobody sleeps");
        assert!(!rest.try_park());
        assert_eq!(rest.quiet_ms(800), 0);
        assert_eq!(rest.quiet_ms(900), 100);
        assert!(rest.try_park());
        assert!(rest.note_activity() && !rest.note_activity());
        assert_eq!(rest.quiet_ms(1000), 0);
    }
}
