//! Resource limits for clients.

use std::time::Duration;

/// Limits for connections and bodies.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Maximum size of a buffered request body or a WebSocket message, in bytes. Database uploads are streamed and exempt.
    pub body_bytes: usize,
    /// Maximum total size of all buffered bodies, in bytes.
    pub all_bodies_bytes: usize,
    /// Timeout for receiving a request head, including the idle time before it.
    pub head: Duration,
    /// Timeout for a client to send or read the next 16 KiB.
    pub patience: Duration,
    /// Idle timeout of a Hrana stream between two requests.
    pub stream: Duration,
    /// Maximum number of open Hrana streams on the leader, and on each WebSocket.
    pub streams: usize,
}

/// A client must send or read this many bytes within each timeout period.
pub const PACE_BYTES: usize = 16 << 10;

impl Default for Limits {
    fn default() -> Self {
        Self {
            body_bytes: 32 << 20,
            all_bodies_bytes: 64 << 20,
            head: Duration::from_secs(60),
            patience: Duration::from_secs(30),
            stream: Duration::from_secs(10),
            streams: 1024,
        }
    }
}
