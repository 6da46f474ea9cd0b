//! The result of an inbound TLS handshake. Builds with and without the `tls` feature share this module.

use ferrolite_socket::Socket;

use super::{Details, WatchGuard};

/// An inbound connection whose handshake is complete.
pub(crate) struct Secured {
    pub(crate) socket: Socket,
    /// The caller's verified certificate, if it has presented one.
    pub(crate) certificate: Option<Details>,
    pub(crate) may_be_node: bool,
    pub(crate) has_expired: bool,
    /// Must be kept as long as the connection lasts.
    pub(crate) standing: Option<WatchGuard>,
}
