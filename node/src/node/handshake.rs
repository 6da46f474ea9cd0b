//! The TLS handshake of an inbound connection, and identification of the caller.
//!
//! A node with certificates requires TLS. Clear text is allowed on local sockets, where the file mode or the peer
//! process controls access, and in a cluster that is [switching to TLS](crate::NodeBuilder::tls_optional). Any other
//! clear-text client receives an error in its own protocol, once that protocol has been detected.

use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ferrolite_socket::Socket;
use tokio::net::TcpStream;
use tokio::task::AbortHandle;
use tokio::time::timeout;

use crate::certificates::{Certificates, DetectedProtocol, NO_TLS, WatchGuard};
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
        address: stream.peer_addr().ok().map(|from| from.ip()),
        is_local,
        ..Caller::default()
    };
    let Some(certificates) = certificates.filter(|_| is_tls) else {
        let socket = Socket::new(stream);
        if is_tls {
            socket.write_all(&NO_TLS).await?;
            socket.lingering_close().await?;
            return Ok(None);
        }
        let is_welcome = is_local || !certificates.is_some_and(|it| it.are_required());
        return Ok(Some(Accepted {
            socket,
            caller,
            refusal: (!is_welcome).then_some(
                "this port requires TLS, but received plaintext: connect with certificates",
            ),
            standing: None,
        }));
    };
    let end = move || {
        if let Some(task) = task.get() {
            log::info!("closing a connection: its certificate is no longer trusted");
            task.abort();
        }
    };
    let Some(secured) = certificates.accept(stream, time_limit, end).await? else {
        return Ok(None);
    };
    Ok(Some(Accepted {
        socket: secured.socket,
        caller: Caller {
            certificate: secured.certificate,
            may_be_node: secured.may_be_node,
            ..caller
        },
        refusal: secured.has_expired.then_some("the certificate has expired"),
        standing: secured.standing,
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
