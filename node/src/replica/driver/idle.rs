//! Idle tracking: lets the replica's thread sleep while no statements run.
//!
//! While statements run, the replica's thread wakes many times per second to run the
//! [I/O watchdog](crate::scheduling::io_watchdog). After a short time without statements it sleeps until the next
//! [deadline](super::deadline), and the next statement wakes it. That check costs a statement one atomic load. After a
//! few seconds the cluster is [at rest](ferrolite_consensus::Raft::set_at_rest).

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct IdleTracker {
    /// Whether a statement has run since the thread last checked.
    had_activity: AtomicBool,
    /// Whether the thread is parked, or about to park.
    is_parked: AtomicBool,
    /// When the thread last observed activity. Only that thread accesses this.
    last_activity_ms: AtomicU64,
}

impl IdleTracker {
    /// Records a statement. Returns whether the thread must be woken.
    pub(super) fn note_activity(&self) -> bool {
        if self.had_activity.load(Ordering::SeqCst) {
            return false;
        }
        self.had_activity.store(true, Ordering::SeqCst);
        self.is_parked.swap(false, Ordering::SeqCst)
    }

    /// Marks the thread as awake, and returns the milliseconds since the last statement.
    pub(super) fn quiet_ms(&self, now: u64) -> u64 {
        self.is_parked.store(false, Ordering::SeqCst);
        if self.had_activity.swap(false, Ordering::SeqCst) {
            self.last_activity_ms.store(now, Ordering::Relaxed);
        }
        now.saturating_sub(self.last_activity_ms.load(Ordering::Relaxed))
    }

    /// Whether no statement has run recently.
    pub(super) fn is_quiet(&self) -> bool {
        self.is_parked.load(Ordering::Relaxed)
    }

    /// Announces that the thread will park. Returns false if it must not, because a statement has just run without
    /// waking it.
    pub(super) fn try_park(&self) -> bool {
        self.is_parked.store(true, Ordering::SeqCst);
        // Each side writes its own flag and then reads the other's, so at least one of the two sees the other.
        !self.had_activity.load(Ordering::SeqCst)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A statement is noticed whether it comes before or after the thread parks, and wakes the thread once.
    #[test]
    fn no_wakeup_is_lost() {
        let idle = IdleTracker::default();
        assert_eq!(idle.quiet_ms(700), 700);
        assert!(!idle.note_activity(), "nobody sleeps");
        assert!(!idle.try_park());
        assert_eq!(idle.quiet_ms(800), 0);
        assert_eq!(idle.quiet_ms(900), 100);
        assert!(idle.try_park());
        assert!(idle.note_activity() && !idle.note_activity());
        assert_eq!(idle.quiet_ms(1000), 0);
    }
}
