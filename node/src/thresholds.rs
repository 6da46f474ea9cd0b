//! Size thresholds at which a node changes how it runs a statement or replicates a transaction.
//!
//! They trade speed against memory and fairness, and must never change a result. Tests check that by running the same
//! SQL with [`Thresholds::TINY`], under which a few rows take the paths that otherwise need thousands.

pub(crate) mod routes;

use std::time::Duration;

use ferrolite_consensus::Batching;
use ferrolite_wal::frames::PART_BYTES;

use self::routes::{OPTIONAL, Routes};

/// See the [module](self).
#[derive(Debug, Clone, Copy)]
pub(crate) struct Thresholds {
    /// Instructions that a statement may execute on a network thread, about a millisecond's worth.
    pub(crate) inline_instructions: u64,
    /// A statement that needed more is heavy: its next run starts on a blocking thread.
    pub(crate) light_instructions: u64,
    /// So is one that took longer on a network thread.
    pub(crate) light_time: Duration,
    /// A larger result is streamed from a blocking thread.
    pub(crate) inline_result_bytes: usize,
    /// A transaction that changes more pages is submitted from a blocking thread.
    pub(crate) inline_frames: u64,
    /// Writes in one group commit.
    pub(crate) group_writes: usize,
    /// Every database counts as having several clients at once.
    pub(crate) assumes_contention: bool,
    /// Routes that no statement takes.
    pub(crate) disabled_routes: Routes,
    /// Literals become parameters at once, and not only when they have varied.
    pub(crate) eager_shapes: bool,
    /// Rows are handed to the HTTP APIs in batches of this size.
    pub(crate) batch_bytes: usize,
    /// Memory for each database's pages that are not in the log yet. More are spilled to a file.
    pub(crate) spill_bytes: u64,
    /// The replica encodes a transaction of at most this many pages itself, as one entry.
    pub(crate) small_transaction_pages: u64,
    /// Larger transactions are cut into log entries of this size.
    pub(crate) part_bytes: usize,
    /// A leader whose own disk lags by more than this answers no proposal before it has stored it.
    pub(crate) unsynced_bytes: usize,
    /// How long entries wait for a follower that the quorum does not need.
    pub(crate) batching: Batching,
    /// Overrides the instructions between two checks of a statement's budget.
    pub(crate) tick_instructions: Option<u64>,
    /// Overrides the size of each session's page cache and sort buffer.
    pub(crate) cache_pages: Option<u32>,
    /// Overrides the size at which a hash table spills.
    pub(crate) hash_bytes: Option<u64>,
}

/// The time that a statement may spend on a network thread.
pub(crate) const MAX_INLINE_TIME: Duration = time_limit(100);

/// The unit tests assert where a statement runs, which must not depend on whether its thread was preempted.
const fn time_limit(milliseconds: u64) -> Duration {
    match cfg!(test) {
        true => Duration::MAX,
        false => Duration::from_millis(milliseconds),
    }
}

impl Thresholds {
    const STANDARD: Self = Self {
        inline_instructions: 32_768,
        light_instructions: 16_384,
        light_time: time_limit(2),
        inline_result_bytes: 64 << 10,
        inline_frames: 96,
        group_writes: 128,
        assumes_contention: false,
        disabled_routes: Routes::NONE,
        eager_shapes: false,
        batch_bytes: 16 << 10,
        spill_bytes: 4 << 20,
        small_transaction_pages: 120,
        part_bytes: PART_BYTES,
        unsynced_bytes: 8 << 20,
        batching: Batching {
            interval_ms: 4,
            late_ms: 2,
        },
        tick_instructions: None,
        cache_pages: None,
        hash_bytes: None,
    };

    const TINY: Self = Self {
        inline_instructions: 24,
        // Above the allowance, so that statements which count as light are stopped too.
        light_instructions: 64,
        light_time: time_limit(2),
        inline_result_bytes: 16,
        inline_frames: 1,
        group_writes: 2,
        // One client then takes the paths of many.
        assumes_contention: true,
        disabled_routes: Routes::NONE,
        eager_shapes: true,
        batch_bytes: 1,
        spill_bytes: 8 << 10,
        small_transaction_pages: 1,
        part_bytes: 256,
        unsynced_bytes: 4 << 10,
        // Slow disks and links count as quick.
        batching: Batching {
            interval_ms: 60,
            late_ms: 40,
        },
        tick_instructions: Some(8),
        cache_pages: Some(200),
        hash_bytes: Some(1),
    };

    /// Switches off the routes with these names, or the limit `light-time`.
    pub(crate) fn without(mut self, names: &[String]) -> Self {
        let is_off = |name: &str| names.iter().any(|it| it.eq_ignore_ascii_case(name));
        let disabled = OPTIONAL.into_iter().filter(|it| is_off(&format!("{it:?}")));
        self.disabled_routes = disabled.fold(Routes::NONE, Routes::with);
        if is_off("light-time") {
            // Under valgrind, every statement is slow.
            self.light_time = Duration::MAX;
        }
        self
    }

    pub(crate) const fn new(tiny: bool) -> Self {
        if tiny { Self::TINY } else { Self::STANDARD }
    }
}
