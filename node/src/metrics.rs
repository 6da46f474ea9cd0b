//! What this node has done, and how long it took.
//!
//! Whoever does something counts it here, with a few additions that wait for nobody. Whoever wants to know takes a [`Reading`], and
//! compares it with an earlier one.

mod catch_up;
mod round_trips;
mod sizes;
mod transactions;
pub(crate) mod warnings;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use self::catch_up::CatchUp;
use self::round_trips::RoundTrips;
use self::sizes::Sizes;
pub(crate) use self::transactions::{Client, Transactions};

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) reads: Statements,
    pub(crate) writes: Statements,
    /// How long the log took to be durable, each time.
    pub(crate) syncs: Histogram,
    pub(crate) round_trips: RoundTrips,
    pub(crate) catch_up: CatchUp,
    pub(crate) sizes: Sizes,
    /// Pages that had changed on the disk and were put back.
    pub(crate) repaired_pages: AtomicU64,
    pub(crate) transactions: Transactions,
    /// When a client last got all of a database, in seconds since 1970. Nothing: since the start of the node none has.
    copied: AtomicU64,
    /// Clients that are connected, by what they speak.
    pub(crate) dqlite: Present,
    pub(crate) http: Present,
}

impl Counters {
    /// A client has got all of a database.
    pub(crate) fn copied(&self) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH);
        let now = now.unwrap_or_default().as_secs();
        self.copied.store(now, Ordering::Relaxed);
    }

    /// When that was last, if it was.
    pub(crate) fn copied_at(&self) -> Option<SystemTime> {
        let seconds = self.copied.load(Ordering::Relaxed);
        (seconds > 0).then(|| UNIX_EPOCH + Duration::from_secs(seconds))
    }
}

/// How many are there at the same time.
#[derive(Debug, Clone, Default)]
pub(crate) struct Present(Arc<AtomicU64>);

impl Present {
    /// One more, for as long as what is returned lives.
    pub(crate) fn enter(&self) -> Entered {
        self.0.fetch_add(1, Ordering::Relaxed);
        Entered(self.clone())
    }

    pub(crate) fn count(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// See [`Present::enter`].
#[derive(Debug)]
pub(crate) struct Entered(Present);

impl Drop for Entered {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Statements of one kind.
#[derive(Debug, Default)]
pub(crate) struct Statements {
    /// How long those took that have succeeded.
    pub(crate) times: Histogram,
    pub(crate) errors: AtomicU64,
    /// Leadership was lost over them: they may have taken effect.
    pub(crate) unknown: AtomicU64,
}

/// So many buckets for each time that a duration doubles: what is read off them is at most a quarter too long.
const STEPS: usize = 4;
/// Durations of 2²⁷ µs, more than two minutes, and longer ones are in the last bucket.
const BUCKETS: usize = 27 * STEPS + 1;

/// How long something took, each time.
#[derive(Debug)]
pub(crate) struct Histogram {
    buckets: [AtomicU64; BUCKETS],
    sum_micros: AtomicU64,
}

impl Default for Histogram {
    fn default() -> Self {
        Self {
            buckets: [const { AtomicU64::new(0) }; BUCKETS],
            sum_micros: AtomicU64::new(0),
        }
    }
}

/// The bucket of a duration: the power of two below it, and the two bits after the first.
fn bucket(micros: u64) -> usize {
    let micros = micros.max(1);
    let doublings = micros.ilog2();
    let after = (micros << 2 >> doublings) & 3;
    let bucket = doublings as usize * STEPS + usize::try_from(after).unwrap_or_default();
    bucket.min(BUCKETS - 1)
}

/// The shortest duration, in microseconds, that is not in this bucket any more.
fn end(bucket: usize) -> u64 {
    let (doublings, after) = (bucket / STEPS, bucket % STEPS + 1);
    (((STEPS + after) as u64) << doublings).div_ceil(STEPS as u64)
}

impl Histogram {
    /// Counts one that took so long.
    pub(crate) fn record(&self, took: Duration) {
        let micros = u64::try_from(took.as_micros()).unwrap_or(u64::MAX);
        if let Some(bucket) = self.buckets.get(bucket(micros)) {
            bucket.fetch_add(1, Ordering::Relaxed);
        }
        self.sum_micros.fetch_add(micros, Ordering::Relaxed);
    }

    /// All that was counted so far.
    pub(crate) fn read(&self) -> HistogramSnapshot {
        let buckets = self.buckets.iter();
        HistogramSnapshot {
            buckets: buckets.map(|count| count.load(Ordering::Relaxed)).collect(),
            sum_micros: self.sum_micros.load(Ordering::Relaxed),
        }
    }
}

/// What a [`Histogram`] had counted at some time.
#[derive(Debug, Clone, Default)]
pub(crate) struct HistogramSnapshot {
    buckets: Vec<u64>,
    pub(crate) sum_micros: u64,
}

impl HistogramSnapshot {
    /// What was counted after `earlier`.
    pub(crate) fn since(&self, earlier: &Self) -> Self {
        let before = earlier.buckets.iter().copied().chain(std::iter::repeat(0));
        let buckets = self.buckets.iter().zip(before);
        Self {
            buckets: buckets
                .map(|(now, before)| now.saturating_sub(before))
                .collect(),
            sum_micros: self.sum_micros.saturating_sub(earlier.sum_micros),
        }
    }

    pub(crate) fn count(&self) -> u64 {
        self.buckets.iter().sum()
    }

    /// How long `share` of 100 took at most, in microseconds. Nothing, if there were none.
    pub(crate) fn percentile(&self, share: u64) -> Option<u64> {
        let wanted = (self.count() * share).div_ceil(100);
        let mut seen = 0;
        let found = self.buckets.iter().position(|count| {
            seen += count;
            *count > 0 && seen >= wanted
        });
        found.map(end)
    }

    /// How many took less than 2ⁿ µs, and not less than the half of it.
    pub(crate) fn doubling(&self, n: usize) -> u64 {
        let from = n.saturating_sub(1) * STEPS;
        self.buckets.iter().skip(from).take(STEPS).sum()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// What a bucket holds is what `end` says of it, from the shortest duration to the longest.
    #[test]
    fn buckets_meet() {
        for micros in (0..5000).chain([1 << 20, (1 << 27) - 1]) {
            let bucket = bucket(micros);
            assert!(micros < end(bucket).max(1), "{micros}");
            assert!(bucket < STEPS || end(bucket - 1) <= micros, "{micros}");
        }
        assert_eq!(bucket(u64::MAX), BUCKETS - 1);
    }

    /// Percentiles are those of what came since the last look, and at most a quarter too long.
    #[test]
    fn percentiles_of_a_span() {
        let times = Histogram::default();
        times.record(Duration::from_secs(100));
        let before = times.read();
        assert_eq!(before.since(&before).percentile(50), None);
        for micros in 1..=1000 {
            times.record(Duration::from_micros(micros));
        }
        let since = times.read().since(&before);
        assert_eq!((since.count(), since.sum_micros), (1000, 500_500));
        for (share, exact) in [(50, 500), (99, 990), (100, 1000)] {
            let told = since.percentile(share).unwrap();
            assert!((exact..=exact * 5 / 4).contains(&told), "{share}: {told}");
        }
        let doublings: u64 = (1..=10).map(|n| since.doubling(n)).sum();
        assert_eq!((since.doubling(4), doublings), (8, 1000));
    }
}
