//! Keeps a read that ends the leader from ending the next one too.
//!
//! A follower cannot see why the leader has failed. It therefore sends a request to no other node if the leader had been
//! running it when it vanished, or if two leaders have vanished with the request in flight.

use tokio::time::Instant;

use crate::forward::heartbeat::{INTERVAL, LastHeard};
use crate::refusal::Refusal;

/// The leaders that one request has lost so far.
#[derive(Debug, Default)]
pub(crate) struct Losses {
    first: Option<u64>,
    is_final: bool,
}

/// The moment at which a request was sent, and the activity of its connection.
pub(super) struct Sent {
    at: Instant,
    heartbeats: u64,
    last_heard: LastHeard,
}

impl Sent {
    pub(super) fn now(last_heard: &LastHeard) -> Self {
        Self {
            at: Instant::now(),
            heartbeats: last_heard.heartbeats(),
            last_heard: last_heard.clone(),
        }
    }

    /// Whether the leader has outlived the request by an interval, or has announced a large allocation since.
    fn was_running(&self) -> bool {
        self.last_heard.get() >= self.at + INTERVAL
            || self.last_heard.heartbeats() >= self.heartbeats + 2
    }
}

impl Losses {
    /// Records an attempt whose response never arrived, and whether its leader was known to be replaced when it ended.
    pub(super) fn record(&mut self, leader: u64, sent: &Sent, is_replaced: bool) {
        // A node that outlives its leadership has handed it over, or was deposed.
        if is_replaced && sent.last_heard.get().elapsed() < 2 * INTERVAL {
            return;
        }
        let is_second = *self.first.get_or_insert(leader) != leader;
        self.is_final |= sent.was_running() || is_second;
    }

    /// Returns the error for a read that must not be sent again.
    pub(crate) fn refusal(&self) -> Option<Refusal> {
        self.is_final.then(|| {
            Refusal::lost(
                "leader lost while it was running this request; the request may have caused the failure, so it \
                 was not retried on another node",
            )
        })
    }
}
