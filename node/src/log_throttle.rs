//! Rate limiting of the log messages about snapshots that cannot be read.
//!
//! Raft retries such a snapshot for each peer at every heartbeat, until the cause is repaired.

use std::time::Duration;

use tokio::time::Instant;

/// Minimum interval between two messages.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// The failures since the last message.
#[derive(Debug, Default)]
pub(super) struct Failures {
    logged: Option<Instant>,
    suppressed: u64,
}

impl Failures {
    /// Whether a failure was logged within the last interval.
    pub(super) fn is_recent(&self, now: Instant) -> bool {
        self.logged.is_some_and(|at| now < at + LOG_INTERVAL)
    }

    /// Counts a failure. If it should be logged, returns the number of failures suppressed since the last message.
    pub(super) fn record(&mut self, now: Instant) -> Option<u64> {
        if self.is_recent(now) {
            self.suppressed += 1;
            return None;
        }
        self.logged = Some(now);
        Some(std::mem::take(&mut self.suppressed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_persistent_failure_is_logged_once_per_interval() {
        let (mut failures, start) = (Failures::default(), Instant::now());
        assert!(!failures.is_recent(start));
        let logged: Vec<_> = (0..250)
            .filter_map(|step| Some((step, failures.record(start + LOG_INTERVAL / 100 * step)?)))
            .collect();
        assert_eq!(logged, [(0, 0), (100, 99), (200, 99)]);
        assert!(!failures.is_recent(start + LOG_INTERVAL * 3));
    }
}
