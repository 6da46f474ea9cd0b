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
    let end = move || {
        if let Some(task) = task.get() {
            log::info!("closing a connection: it is no longer trusted");
            task.abort();
        }
    };
    let Some(certificates) = certificates.filter(|_| is_tls) else {
        let socket = Socket::new(stream);
        if is_tls {
            socket.write_all(&NO_TLS).await?;
            socket.lingering_close().await?;
            return Ok(None);
        }
        let allowed = certificates
            .filter(|_| !is_local)
            .map(|it| it.allow_clear_text(end));
        return Ok(Some(Accepted {
            socket,
            caller,
            refusal: matches!(allowed, Some(None)).then_some(
                "this port requires TLS, but received plaintext: connect with a client string in FERROLITE_TOKEN, or with certificates",
            ),
            standing: allowed.flatten(),
        }));
    };
    let Some(secured) = certificates.accept(stream, time_limit, end).await? else {
        return Ok(None);
    };
    Ok(Some(Accepted {
        socket: secured.socket,
        caller: Caller {
            chain: secured.standing.admission.map(|_| Arc::new(secured.chain)),
            standing: secured.standing,
            ..caller
        },
        refusal: secured.has_expired.then_some("the certificate has expired"),
        standing: Some(secured.watch),
    }))
}
