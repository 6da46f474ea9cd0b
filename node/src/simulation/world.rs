//! Simulated time and random numbers, for a node and for its SQL engine.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use super::disk::SimDisk;
use crate::environment::{Clock, Engine, Environment, Random, Workers};
use crate::error::Error;

/// The clock of a simulated node.
pub trait SimClock: fmt::Debug + Send + Sync {
    /// Milliseconds since the machine was powered on, by its own clock.
    fn now_ms(&self) -> u64;

    /// Milliseconds by which the wall clock has been set forward, or back if negative.
    fn wall_offset_ms(&self) -> i64 {
        0
    }
}

#[derive(Debug)]
struct NodeClock(Arc<dyn SimClock>);

impl Clock for NodeClock {
    fn now_ms(&self) -> u64 {
        self.0.now_ms()
    }

    fn instant(&self, ms: u64) -> Instant {
        let ago = self.0.now_ms().saturating_sub(ms);
        let now = Instant::now();
        now.checked_sub(Duration::from_millis(ago)).unwrap_or(now)
    }
}

/// Random numbers from a seed.
#[derive(Debug)]
pub(super) struct SeededRandom(AtomicU64);

impl SeededRandom {
    pub(super) fn new(seed: u64) -> Self {
        Self(AtomicU64::new(seed))
    }

    /// SplitMix64 (Steele, Lea and Flood, 2014).
    fn roll(&self) -> u64 {
        const STEP: u64 = 0x9e37_79b9_7f4a_7c15;
        let state = self.0.fetch_add(STEP, Ordering::Relaxed);
        let mut z = state.wrapping_add(STEP);
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }
}

impl Random for SeededRandom {
    fn next(&self) -> Result<u64, Error> {
        Ok(self.roll())
    }
}

/// Time and random numbers for SQL.
#[derive(Debug)]
struct SimEngineEnvironment {
    random: Arc<SeededRandom>,
    start: Instant,
    clock: Arc<dyn SimClock>,
}

/// The wall-clock time at which a simulated machine is powered on: the start of 2026, as a duration since the Unix
/// epoch.
pub const BEGINNING: Duration = Duration::from_secs(1_767_225_600);

impl ferrolite_sql::Environment for SimEngineEnvironment {
    fn monotonic(&self) -> Duration {
        self.start.elapsed()
    }

    fn wall_clock(&self) -> Duration {
        let shown = BEGINNING + Duration::from_millis(self.clock.now_ms());
        let offset_ms = self.clock.wall_offset_ms();
        let offset = Duration::from_millis(offset_ms.unsigned_abs());
        if offset_ms < 0 {
            shown.saturating_sub(offset)
        } else {
            shown + offset
        }
    }

    fn random(&self) -> u64 {
        self.random.roll()
    }
}

/// The environment of a simulated node. Its work runs on the caller's thread.
pub(super) fn environment(
    disk: SimDisk,
    clock: Arc<dyn SimClock>,
    random: Arc<SeededRandom>,
) -> Environment {
    Environment {
        disk: Arc::new(disk),
        clock: Arc::new(NodeClock(Arc::clone(&clock))),
        random: Arc::clone(&random) as Arc<dyn Random>,
        engine: Some(Engine(Arc::new(SimEngineEnvironment {
            random,
            start: Instant::now(),
            clock,
        }))),
        workers: Workers::Caller,
    }
}
