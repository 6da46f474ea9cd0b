//! The ledger: the state that all clients share for checking reads.
//!
//! Two kinds of monotonic values are written: registers, each of which one writer increments, and the row count of a
//! table. One rule, implemented by [`Counter`], covers both. A read that starts after a value was acknowledged, or was
//! returned by another read, must return that value or a later one, and never a value that has not been sent yet. For
//! monotonic values, this is linearizability.

use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Notify;

/// The number of registers.
pub(crate) const REGISTERS: usize = 4;
/// The maximum number of findings that are kept for the report.
const MAX_FINDINGS: usize = 20;

/// A monotonically increasing value.
#[derive(Debug, Default)]
pub(crate) struct Counter {
    /// The last value that was sent.
    sent: AtomicI64,
    /// The largest value that was acknowledged or returned by a read.
    known: AtomicI64,
}

impl Counter {
    /// Records that an increase by `more` is about to be sent, and returns the resulting value.
    pub(crate) fn send(&self, more: i64) -> i64 {
        self.sent.fetch_add(more, Ordering::SeqCst) + more
    }

    /// Records a value that the cluster has acknowledged or returned.
    pub(crate) fn learn(&self, number: i64) {
        self.known.fetch_max(number, Ordering::SeqCst);
    }

    /// Returns the lower bound for a read that starts now.
    pub(crate) fn known(&self) -> i64 {
        self.known.load(Ordering::SeqCst)
    }

    /// Checks the result `read` of a read whose lower bound was `before`.
    ///
    /// # Errors
    /// Returns a description of the violation.
    pub(crate) fn check(&self, before: i64, read: i64) -> Result<(), String> {
        let sent = self.sent.load(Ordering::SeqCst);
        if read < before {
            return Err(format!(
                "{read} was read, when {before} was known before the read began"
            ));
        }
        if read > sent {
            return Err(format!(
                "{read} was read, when no more than {sent} was sent"
            ));
        }
        self.learn(read);
        Ok(())
    }
}

/// Tracks the gaps between acknowledged rows.
#[derive(Debug)]
struct WriteGaps {
    start: Instant,
    last_ms: AtomicU64,
    longest_ms: AtomicU64,
}

/// The shared state of all writers and readers.
#[derive(Debug)]
pub(crate) struct Ledger {
    pub(crate) registers: [Counter; REGISTERS],
    pub(crate) rows: Counter,
    acknowledged: AtomicI64,
    /// The rowid and the value of each writer's last acknowledged row.
    latest: Vec<Mutex<Option<(i64, i64)>>>,
    pub(crate) reads: AtomicU64,
    /// Reads that returned an error, which is expected during leadership changes.
    pub(crate) failed_reads: AtomicU64,
    pub(crate) updates: AtomicU64,
    gaps: WriteGaps,
    ends: AtomicBool,
    findings: Mutex<Vec<String>>,
    found: Notify,
}

impl Ledger {
    pub(crate) fn new(writers: usize) -> Self {
        Self {
            registers: Default::default(),
            rows: Counter::default(),
            acknowledged: AtomicI64::new(0),
            latest: (0..writers).map(|_| Mutex::default()).collect(),
            reads: AtomicU64::new(0),
            failed_reads: AtomicU64::new(0),
            updates: AtomicU64::new(0),
            gaps: WriteGaps {
                start: Instant::now(),
                last_ms: AtomicU64::new(0),
                longest_ms: AtomicU64::new(0),
            },
            ends: AtomicBool::new(false),
            findings: Mutex::default(),
            found: Notify::new(),
        }
    }

    /// Records a writer's acknowledged rows, given as rowids and values.
    pub(crate) fn acknowledged(&self, writer: usize, rows: &[(i64, i64)]) {
        let count = i64::try_from(rows.len()).unwrap_or(0);
        let all = self.acknowledged.fetch_add(count, Ordering::SeqCst) + count;
        self.rows.learn(all);
        if let (Some(latest), Some(row)) = (self.latest.get(writer), rows.last()) {
            *latest.lock() = Some(*row);
        }
        let now_ms = self.now_ms();
        let before = self.gaps.last_ms.swap(now_ms, Ordering::SeqCst);
        let pause = now_ms.saturating_sub(before);
        self.gaps.longest_ms.fetch_max(pause, Ordering::SeqCst);
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.gaps.start.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Returns the number of acknowledged rows.
    pub(crate) fn acknowledged_rows(&self) -> i64 {
        self.acknowledged.load(Ordering::SeqCst)
    }

    /// Returns the longest time without an acknowledged row since the last call, including a gap that is still open.
    pub(crate) fn take_longest_pause(&self) -> Duration {
        let last = self.gaps.last_ms.load(Ordering::SeqCst);
        let lasts = self.now_ms().saturating_sub(last);
        Duration::from_millis(self.gaps.longest_ms.swap(0, Ordering::SeqCst).max(lasts))
    }

    /// Returns the rowid and the value of a writer's last acknowledged row.
    pub(crate) fn latest_of(&self, writer: usize) -> Option<(i64, i64)> {
        self.latest.get(writer).and_then(|latest| *latest.lock())
    }

    /// Signals all clients to stop.
    pub(crate) fn end(&self) {
        self.ends.store(true, Ordering::SeqCst);
    }

    /// Returns whether clients should continue.
    pub(crate) fn is_running(&self) -> bool {
        !self.ends.load(Ordering::SeqCst)
    }

    /// Records a violation.
    pub(crate) fn report(&self, finding: String) {
        let mut findings = self.findings.lock();
        if findings.len() < MAX_FINDINGS {
            findings.push(finding);
        }
        self.found.notify_one();
    }

    /// Waits until a violation is recorded.
    pub(crate) async fn found(&self) {
        self.found.notified().await;
    }

    /// Returns the violations recorded so far.
    pub(crate) fn findings(&self) -> Vec<String> {
        self.findings.lock().clone()
    }
}
