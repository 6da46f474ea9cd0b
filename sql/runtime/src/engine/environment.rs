//! The engine's sources of time and random numbers.
//!
//! They come from the system unless a simulation supplies its own. `random()`, `CURRENT_TIMESTAMP` and all of the
//! engine's random choices are then the same in each run with the same seed.

use std::time::Duration;

/// The source of an engine's time and random numbers.
pub trait Environment: Send + Sync {
    /// Returns the time since an arbitrary point before the first call. It never decreases.
    fn monotonic(&self) -> Duration;

    /// Returns the wall-clock time since 1970-01-01 00:00 UTC.
    fn wall_clock(&self) -> Duration;

    /// Returns the next random number.
    fn random(&self) -> u64;
}
