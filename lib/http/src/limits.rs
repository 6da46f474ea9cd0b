//! What clients may take of a node.

use std::time::Duration;

/// Bounds for connections and bodies.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Bytes of a body that is read as a whole. Databases are not: they are passed on while they come.
    pub body_bytes: usize,
    /// Bytes of all such bodies that are there at once.
    pub all_bodies_bytes: usize,
    /// How long the head of a request may take, and a connection rest before it comes.
    pub head: Duration,
    /// How long a client may take to send, or to read, the next 16 KiB.
    pub patience: Duration,
    /// How long a stream of Hrana's may rest between two requests.
    pub stream: Duration,
    /// Streams that may be open at once.
    pub streams: usize,
}

/// A client that sends or reads less than this in the time it is given is too slow.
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
