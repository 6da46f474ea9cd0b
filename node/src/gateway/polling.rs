//! Decides when a connection outside a transaction busy-polls for its next request.
//!
//! A client that sends one small query after another spends most of each round trip waiting for a server thread to wake
//! up. While it is the only active client, polling delays no one. The [socket](ferrolite_socket::Socket::busy_poll) stops
//! polling if the client pauses between requests. After a write, polling would gain little beside the time of a sync.

use std::sync::atomic::{AtomicU64, Ordering};

/// Polling begins after this many successive queries. It costs more processor time than it saves, so it is only for long series.
const MIN_STREAK: u32 = 256;

/// A polling connection lets its thread serve other sockets after this many requests. Yielding wakes another thread.
const YIELD_INTERVAL: u32 = 16;

/// A connection's view of the node's request counter.
#[derive(Debug, Default)]
pub(super) struct Activity {
    /// The value of the counter after this connection's last request.
    seen: u64,
    /// The number of this connection's queries since the last other request on the node.
    streak: u32,
}

impl Activity {
    pub(super) fn note_request(&mut self, requests: &AtomicU64, is_query: bool) {
        let before = requests.fetch_add(1, Ordering::Relaxed);
        let streak = if before == self.seen { self.streak } else { 0 };
        self.streak = if is_query { streak.wrapping_add(1) } else { 0 };
        self.seen = before.wrapping_add(1);
    }

    pub(super) fn should_yield(&self) -> bool {
        self.streak.is_multiple_of(YIELD_INTERVAL)
    }

    /// Whether all recent requests were queries of this connection.
    pub(super) fn is_alone(&self, requests: &AtomicU64) -> bool {
        self.streak >= MIN_STREAK && requests.load(Ordering::Relaxed) == self.seen
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_request_of_another_client_ends_polling() {
        let requests = AtomicU64::new(0);
        let (mut busy, mut other) = (Activity::default(), Activity::default());
        for _ in 0..2 {
            for _ in 0..MIN_STREAK {
                assert!(!busy.is_alone(&requests));
                busy.note_request(&requests, true);
            }
            assert!(busy.is_alone(&requests));
            other.note_request(&requests, true);
            assert!(!other.is_alone(&requests));
        }
    }

    #[test]
    fn a_write_ends_polling() {
        let (requests, mut activity) = (AtomicU64::new(0), Activity::default());
        for _ in 0..MIN_STREAK {
            activity.note_request(&requests, true);
        }
        activity.note_request(&requests, false);
        assert!(!activity.is_alone(&requests));
    }
}
