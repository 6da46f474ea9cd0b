//! The TLS handshake of an inbound connection, and identification of the caller.
//!
//! A node with certificates requires TLS. Clear text is allowed on local sockets, where the file mode or the peer
//! process controls access, and in a cluster that is [switching to TLS](crate::NodeBuilder::tls_optional). Any other
//! clear-text client receives an error in its own protocol, once that protocol has been detected.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use ferrolite_socket::Socket;
use ferrolite_tls::rustls::ServerConnection;
use ferrolite_tls::{Details, DetectedProtocol, NO_TLS, explain};
use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tokio::time::timeout;

use crate::certificates::{Certificates, WatchGuard};
use crate::users::Caller;

/// An accepted connection whose handshake is complete.
pub(super) struct Accepted {
    pub(super) socket: Socket,
    pub(super) caller: Caller,
    /// If set, the connection only receives this error. The rights of other connections are decided by
    /// [users](crate::users).
    pub(super) refusal: Option<&'static str>,
    /// Must be kept as long as the connection lasts.
    pub(super) standing: Option<WatchGuard>,
}

/// The task that serves a connection, once it is spawned.
pub(super) type Task = Arc<OnceLock<AbortHandle>>;

/// Performs the handshake within `time_limit`. Returns `None` if the other side stays silent.
pub(super) async fn admit(
    stream: TcpStream,
    is_local: bool,
    certificates: Option<&Arc<Certificates>>,
    time_limit: Duration,
    task: Task,
) -> io::Result<Option<Accepted>> {
    let mut first = [0; 1];
    let peeked = timeout(time_limit, stream.peek(&mut first)).await;
    if peeked.unwrap_or(Ok(0))? == 0 {
        return Ok(None);
    }
    let [first] = first;
    let is_tls = DetectedProtocol::of(first) == DetectedProtocol::Tls;
    let caller = Caller {
        certificate: None,
        may_be_node: false,
        address: stream.peer_addr().ok().map(|from| from.ip()),
        is_local,
    };
    let Some(certificates) = certificates else {
        let socket = Socket::new(stream);
        if is_tls {
            socket.write_all(&NO_TLS).await?;
            socket.lingering_close().await?;
            return Ok(None);
        }
        return Ok(Some(Accepted {
            socket,
            caller,
            refusal: None,
            standing: None,
        }));
    };
    if !is_tls {
        let is_welcome = is_local || !certificates.are_required();
        return Ok(Some(Accepted {
            socket: Socket::new(stream),
            caller,
            refusal: (!is_welcome).then_some(
                "this port requires TLS, but received plaintext: connect with certificates",
            ),
            standing: None,
        }));
    }
    let generation = certificates.generation();
    let connection = ServerConnection::new(certificates.credentials.server());
    let socket = Socket::secure(stream, connection.map_err(io::Error::other)?);
    let agreed = socket.handshake(Some(&certificates.turns));
    match timeout(time_limit, agreed).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => {
            // Deliver the TLS alert, which gives the reason.
            socket.lingering_close().await?;
            return Err(match explain(&error) {
                Some(words) => io::Error::new(error.kind(), words),
                None => error,
            });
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
    let end = move || {
        if let Some(task) = task.get() {
            log::info!("closing a connection: its certificate is no longer trusted");
            task.abort();
        }
    };
    let standing = certificates.watch_connection(shown.clone(), None, end);
    // A reload from here on reviews this connection. An earlier one may have come after the handshake's check.
    if standing.is_some()
        && certificates.generation() != generation
        && !certificates.credentials.trusts_client(&shown)
    {
        return Err(io::Error::other("its certificate is no longer trusted"));
    }
    Ok(Some(Accepted {
        socket,
        caller: Caller {
            certificate,
            may_be_node: shown
                .first()
                .is_some_and(|own| certificates.may_be_node(own)),
            ..caller
        },
        refusal: has_expired.then_some("the certificate has expired"),
        standing,
    }))
}

impl Accepted {
    /// The reason why this connection cannot be a peer's, if any.
    pub(super) fn refused_as_peer(&self, certificates: Option<&Arc<Certificates>>) -> Option<&str> {
        let demanded = certificates.is_some_and(|certificates| certificates.are_required());
        self.refusal.or_else(|| {
            (demanded && !self.caller.may_be_node && !self.caller.is_local)
                .then_some("peers must present a node certificate")
        })
    }
}
