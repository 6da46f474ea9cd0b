//! Rate limiting of log messages about a failure that repeats until its cause is repaired.

use std::time::Duration;

use tokio::time::Instant;

/// Admits one message per interval.
#[derive(Debug)]
pub(crate) struct LogThrottle {
    interval: Duration,
    logged: Option<Instant>,
    suppressed: u64,
}

impl LogThrottle {
    pub(crate) fn new(interval: Duration) -> Self {
        Self {
            interval,
            logged: None,
            suppressed: 0,
        }
    }

    /// Whether a failure was logged within the last interval.
    pub(crate) fn is_recent(&self, now: Instant) -> bool {
        self.logged.is_some_and(|at| now < at + self.interval)
    }

    /// Counts a failure. If it should be logged, returns the number of failures suppressed since the last message.
    pub(crate) fn record(&mut self, now: Instant) -> Option<u64> {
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
        let interval = Duration::from_secs(10);
        let (mut throttle, start) = (LogThrottle::new(interval), Instant::now());
        assert!(!throttle.is_recent(start));
        let logged: Vec<_> = (0..250)
            .filter_map(|step| Some((step, throttle.record(start + interval / 100 * step)?)))
            .collect();
        assert_eq!(logged, [(0, 0), (100, 99), (200, 99)]);
        assert!(!throttle.is_recent(start + interval * 3));
    }
}
