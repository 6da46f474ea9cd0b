//! The leader lease, readable by every session.
//!
//! A leader that has been acknowledged by a quorum knows until when no other node can be elected
//! ([`Raft::lease_until`](ferrolite_consensus::Raft::lease_until)). Until then a read needs neither a round of messages
//! nor the replica: the session checks the lease once the statement has arrived. If the lease holds, this node was still the leader
//! at that moment, and the result is current.
//!
//! The replica updates the expiry whenever it may have changed, and *before* it sends any related message. The lease is
//! thus revoked here before a message could let another node be elected.
//!
//! The lease uses the replica's [clock](crate::sys::clock), which counts a suspend. Within an election timeout, that clock is assumed
//! to differ from those of the other voters only by [bounded drift and jumps](crate::Options::read_lease).

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio::time::Instant;

use crate::environment::Clock;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Lease {
    clock: Arc<dyn Clock>,
    until_ms: AtomicU64,
}

impl Lease {
    /// Creates an expired lease on this clock.
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            until_ms: AtomicU64::new(0),
        }
    }

    /// The replica's time: milliseconds since the node started, rounded down.
    pub(crate) fn now_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    /// Converts a time of the replica's clock to an `Instant`.
    pub(crate) fn instant(&self, ms: u64) -> Instant {
        self.clock.instant(ms)
    }

    /// Sets the time until which no other node can be elected; 0 revokes the lease.
    pub(crate) fn set_until(&self, until_ms: u64) {
        self.until_ms.store(until_ms, Ordering::SeqCst);
    }

    /// Whether this node is certainly the leader at this moment.
    pub(crate) fn holds(&self) -> bool {
        // Read the clock first, so that a concurrently revoked lease cannot appear to hold through an older expiry.
        let now_ms = self.now_ms();
        now_ms < self.until_ms.load(Ordering::SeqCst)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::environment::Environment;

    /// The lease holds only between being granted and being revoked.
    #[test]
    fn holds_until_its_end() {
        let directory = tempfile::tempdir().unwrap();
        let lease = Lease::new(Environment::system(directory.path()).unwrap().clock);
        assert!(!lease.holds());
        lease.set_until(u64::MAX);
        assert!(lease.holds());
        lease.set_until(0);
        assert!(!lease.holds());
    }
}
