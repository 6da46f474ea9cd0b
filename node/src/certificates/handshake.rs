//! TLS handshakes of inbound and outbound connections.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use ferrolite_socket::Socket;
use ferrolite_tls::rustls::ServerConnection;
use ferrolite_tls::{Details, explain, speaks_tls};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::Certificates;
use super::secured::Secured;

impl Certificates {
    /// Performs the server's handshake. Returns `None` if it takes longer than `time_limit`. `end` is called once the
    /// caller's certificate is no longer trusted.
    pub(crate) async fn accept(
        self: &Arc<Self>,
        stream: TcpStream,
        time_limit: Duration,
        end: impl Fn() + Send + Sync + 'static,
    ) -> io::Result<Option<Secured>> {
        let generation = self.generation();
        let connection = ServerConnection::new(self.credentials.server());
        let socket = Socket::secure(stream, connection.map_err(io::Error::other)?);
        match timeout(time_limit, socket.handshake(Some(&self.turns))).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                // Deliver the TLS alert, which gives the reason.
                socket.lingering_close().await?;
                return Err(explain_tls_error(error));
            }
            Err(_) => return Ok(None),
        }
        let shown = socket.certificates();
        let certificate = shown.first().map(Details::of).transpose();
        let certificate = certificate.map_err(io::Error::other)?;
        // A resumed session was only verified when it was created.
        let has_expired = certificate
            .as_ref()
            .is_some_and(|certificate| certificate.until < SystemTime::now());
        let standing = self.watch_connection(shown.clone(), None, end);
        // A reload from here on reviews this connection. An earlier one may have come after the handshake's check.
        if standing.is_some()
            && self.generation() != generation
            && !self.credentials.trusts_client(&shown)
        {
            return Err(io::Error::other("its certificate is no longer trusted"));
        }
        Ok(Some(Secured {
            socket,
            certificate,
            may_be_node: shown.first().is_some_and(|own| self.may_be_node(own)),
            has_expired,
            standing,
        }))
    }

    /// Performs the client's handshake with the member at `address`. Returns `None` if the member does not use TLS and
    /// clear text is allowed, which requires a new connection.
    pub(crate) async fn connect(
        &self,
        stream: TcpStream,
        address: &str,
    ) -> io::Result<Option<Socket>> {
        let connection = self.credentials.connection_to(address);
        let socket = Socket::secure(stream, connection.map_err(io::Error::other)?);
        match socket.handshake(None).await {
            Ok(()) => match socket.certificates().first() {
                Some(shown) if self.may_be_node(shown) => Ok(Some(socket)),
                _ => Err(io::Error::other(
                    "its certificate is not a node certificate, or none of its names is in --tls-node-names",
                )),
            },
            Err(error) if !self.are_required() && !speaks_tls(&error) => Ok(None),
            Err(error) => Err(explain_tls_error(error)),
        }
    }
}

/// Whether the other side of a connection has presented a certificate.
pub(crate) fn has_certificate(socket: &Socket) -> bool {
    !socket.certificates().is_empty()
}

/// Replaces the message of a TLS error with a readable explanation.
pub(crate) fn explain_tls_error(error: io::Error) -> io::Error {
    match explain(&error) {
        Some(words) => io::Error::new(error.kind(), words),
        None => error,
    }
}
