//! The end of the dqlite front end in a graceful shutdown: running requests get their responses, and no other request starts.
//!
//! A client whose connection ends during a request cannot know whether a write took effect. After a handover nearly all such requests
//! are about to be refused, which their clients can safely retry.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep};

/// How long running requests may delay the shutdown.
const GRACE: Duration = Duration::from_secs(2);
/// The same for a node that awaits transactions.
const GRACE_OF_TRANSACTIONS: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// See the [module](self). Each side stores its own value and then loads the other's, so at least one sees the other.
#[derive(Debug, Default)]
pub(crate) struct Shutdown {
    has_begun: AtomicBool,
    running: AtomicUsize,
    /// Whether an open transaction of another process counts as a running request.
    pub(crate) awaits_transactions: bool,
}

/// Delays the shutdown until it is dropped.
pub(crate) struct Running<'a>(&'a Shutdown);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.running.fetch_sub(1, Ordering::SeqCst);
    }
}

impl Shutdown {
    pub(crate) fn new(awaits_transactions: bool) -> Self {
        Self {
            awaits_transactions,
            ..Self::default()
        }
    }

    pub(crate) fn has_begun(&self) -> bool {
        self.has_begun.load(Ordering::SeqCst)
    }

    /// Returns `None` if the request must not start.
    pub(crate) fn admit(&self) -> Option<Running<'_>> {
        self.running.fetch_add(1, Ordering::SeqCst);
        Some(Running(self)).filter(|_| !self.has_begun())
    }

    /// Admits no more requests, and waits for the running ones.
    pub(crate) async fn begin(&self) {
        self.has_begun.store(true, Ordering::SeqCst);
        let deadline = Instant::now()
            + match self.awaits_transactions {
                true => GRACE_OF_TRANSACTIONS,
                false => GRACE,
            };
        while self.running.load(Ordering::SeqCst) > 0 && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
    }
}
