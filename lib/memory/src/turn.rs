//! The queue of large requests.
//!
//! Requests that were all read at once would leave no memory to execute any of them. A large one therefore stays in its
//! socket until it fits into a share of the memory, together with those before it.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use crate::{Account, Purpose};

/// A smaller request does not queue.
const QUEUED_BYTES: u64 = 32 << 10;
/// The requests in progress take this fraction of the available memory. Their execution needs several times as much.
const SHARE_FRACTION: u64 = 32;
/// How often a request is in memory before its statement starts.
const COPIES: u64 = 3;
/// Requests stop counting if none has finished for this long: while half of the memory is free, and otherwise.
const SHORT_STALL: Duration = Duration::from_secs(1);
const LONG_STALL: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct Queue {
    /// The sizes of the requests, in the order of their arrival.
    sizes: BTreeMap<u64, u64>,
    arrivals: u64,
    /// Since when requests have waited, and none has finished.
    stalled: Option<Instant>,
}

impl Queue {
    fn first_waiting(&self, limit_bytes: u64) -> Option<u64> {
        let mut sum = 0_u64;
        self.sizes.iter().find_map(|(number, bytes)| {
            let is_first = sum == 0;
            sum = sum.saturating_add(*bytes);
            (!is_first && sum > limit_bytes / SHARE_FRACTION).then_some(*number)
        })
    }
}

/// A request's place in the queue. Keep it until the request has been executed.
#[derive(Debug)]
pub struct Turn {
    account: Account,
    number: u64,
    short_since: OnceLock<Instant>,
}

impl Turn {
    /// How often a waiting request should call [`is_due`](Self::is_due).
    pub const POLL_INTERVAL: Duration = Duration::from_millis(10);

    /// Queues a request of `bytes`. Returns `None` for a small one.
    #[must_use]
    pub fn take(account: &Account, bytes: u64) -> Option<Self> {
        let mut queue = (bytes >= QUEUED_BYTES).then(|| account.queue())?;
        queue.arrivals += 1;
        let (account, number) = (account.clone(), queue.arrivals);
        queue.sizes.insert(number, bytes);
        Some(Self {
            account,
            number,
            short_since: OnceLock::new(),
        })
    }

    /// Whether the request may be read.
    #[must_use]
    pub fn is_due(&self, now: Instant) -> bool {
        let available = self
            .account
            .headroom()
            .map_or(u64::MAX, |it| it.available_bytes);
        let mut queue = self.account.queue();
        let first = queue.first_waiting(available.min(self.account.limit_bytes()));
        let Some(first) = first.filter(|first| *first <= self.number) else {
            // Running statements will free what the request lacks, unless they are endless.
            let bytes = queue
                .sizes
                .get(&self.number)
                .map_or(0, |it| it.saturating_mul(COPIES));
            return self.account.charged_for(Purpose::Statements) == 0
                || self
                    .account
                    .has_free(bytes.saturating_add(self.account.limit_bytes() / 16))
                || now.saturating_duration_since(*self.short_since.get_or_init(|| now))
                    >= LONG_STALL;
        };
        let stall = now.saturating_duration_since(*queue.stalled.get_or_insert(now));
        let is_next = first == self.number;
        if stall < LONG_STALL && !(is_next && stall >= SHORT_STALL && self.account.is_half_free()) {
            return false;
        }
        (queue.sizes, queue.stalled) = (queue.sizes.split_off(&first), None);
        is_next
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        let mut queue = self.account.queue();
        queue.sizes.remove(&self.number);
        queue.stalled = None;
    }
}
