//! Heartbeats on the connections over which requests are forwarded.
//!
//! HTTP cannot distinguish a long statement from a connection that has gone silent. A forwarding node therefore opens each
//! connection with `GET /version` and the header [`HEADER`]. From that response on, the other node frames all its output:
//!
//! ```text
//! u8 version, once · frames: u32 length, little-endian · that many bytes of HTTP
//! ```
//!
//! An empty frame is a heartbeat. Two at once precede a large allocation.

mod receiver;
mod sender;
mod shared;

use std::time::Duration;

use hyper::Request;
use hyper::header::HeaderName;

pub(crate) use self::receiver::{LastHeard, Receiver};
pub(crate) use self::sender::Sender;
pub(crate) use self::shared::Connections;

/// Requests heartbeats. Its value is the highest version of the framing that the sender can read.
pub(crate) const HEADER: HeaderName = HeaderName::from_static("x-ferrolite-heartbeats");
/// The version of the framing.
pub(crate) const VERSION: u8 = 1;
/// The interval between two heartbeats.
pub(crate) const INTERVAL: Duration = Duration::from_millis(500);
/// A connection that delivers nothing for this long is closed.
pub(crate) const SILENCE_TIMEOUT: Duration = Duration::from_secs(3);
/// The largest frame that is sent.
const FRAME_BYTES: usize = 64 << 10;

/// Whether a request turns heartbeats on for its connection.
pub(crate) fn is_requested<B>(request: &Request<B>) -> bool {
    request.uri().path() == "/version" && request.headers().contains_key(HEADER)
}
