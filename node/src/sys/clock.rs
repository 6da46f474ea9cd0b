//! A monotonic clock that advances while the machine is suspended. [`Instant`] does so only on Windows.

use std::time::{Duration, Instant, SystemTime};

/// The time since an arbitrary moment.
pub(crate) fn now() -> Duration {
    cfg_select! {
        unix => {
            use nix::time::{ClockId, clock_gettime};
            let clock = cfg_select! {
                any(target_os = "linux", target_os = "android") => ClockId::CLOCK_BOOTTIME,
                // On macOS this one includes sleep.
                _ => ClockId::CLOCK_MONOTONIC,
            };
            // A clock that stood still would keep a lease forever.
            #[expect(clippy::expect_used, reason = "every supported system has this clock")]
            let time = clock_gettime(clock).expect("the monotonic clock is readable");
            time.into()
        }
        _ => {
            static START: std::sync::LazyLock<Instant> = std::sync::LazyLock::new(Instant::now);
            START.elapsed()
        }
    }
}

/// Detects that earlier [`Instant`]s are older than they appear.
#[derive(Debug)]
pub(crate) struct SuspendDetector(Instant, Duration);

impl SuspendDetector {
    /// Covers the resolution of both clocks.
    const TOLERANCE: Duration = Duration::from_millis(10);

    pub(crate) fn new() -> Self {
        Self(Instant::now(), now())
    }

    /// Whether the machine was suspended since this last returned `true`.
    pub(crate) fn has_resumed(&mut self) -> bool {
        // The readings of `Instant` enclose the others, so a preempted thread sees no suspend.
        let has_resumed = now().saturating_sub(self.1) > self.0.elapsed() + Self::TOLERANCE;
        if has_resumed {
            *self = Self::new();
        }
        has_resumed
    }
}

/// The time since the Unix epoch; zero before it.
pub(crate) fn unix_time() -> Duration {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    since.unwrap_or_default()
}

/// A duration in microseconds, saturating.
pub(crate) fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn a_suspend_is_reported_once() {
        let mut detector = SuspendDetector::new();
        assert!(!detector.has_resumed());
        // As if all the time since the clock's origin had passed in a suspend.
        detector.1 = Duration::ZERO;
        assert!(detector.has_resumed() && !detector.has_resumed());
    }
}
