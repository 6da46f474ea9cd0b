//! The accept loop and protocol detection.
//!
//! Clients and peers connect to one port, or to any other [socket](crate::sys::listener) that the node listens on, in
//! clear text or with [TLS](super::handshake). A connection whose first byte is a letter uses HTTP. Others begin with a
//! protocol version and a message: CONNECT identifies a peer, and anything else is a client's first request. Any other
//! connection receives an error that is readable by a person who mistook the port, and is closed.
//!
//! If the cluster requires authentication, a client that its connection does not identify has a deadline for its first
//! message.
//!
//! # Connection limits
//!
//! A node serves a limited number of connections, charges each to its memory account, and reserves some
//! [file descriptors](crate::sys::descriptors) for itself. A connection beyond the limit is still accepted briefly: it may be a peer, which is always served, or a
//! request for the cluster's status. A client that requests a database receives an error with the reason and is
//! disconnected. Only a few such connections are accepted at a time.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BytesMut};
use ferrolite_consensus::NodeId;
use ferrolite_memory::{Charge, Purpose};
use ferrolite_socket::Socket;
use ferrolite_wal::backend::is_out_of_descriptors;
use ferrolite_wire::{ErrorCode, Header, Request, Response, Version, WORD_BYTES, decode_request};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout};

use super::handshake::{Accepted, Task, admit};
use super::single_voter;
use crate::certificates::DetectedProtocol;
use crate::context::Context;
use crate::gateway;
use crate::log_throttle::LogThrottle;
use crate::peers::Inbound;
use crate::peers::framing::read_message;
use crate::scheduling::erased::boxed;
use crate::sys::descriptors::{self, limit_reached_by};
use crate::sys::listener::Acceptor;
use crate::users::Subject;
use crate::web::{self, Web};

/// Maximum number of connections served concurrently.
const MAX_CONNECTIONS: usize = 8192;
/// Maximum number of connections beyond that limit that are accepted concurrently in order to be rejected.
const MAX_TURNED_AWAY: usize = 32;
/// Timeout for a new connection to identify its protocol.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The same timeout for a connection beyond the limit, since others wait to be rejected.
const SHORT_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(1);
/// Initial buffer size for a new connection.
const FIRST_BYTES: usize = 256;
/// Maximum length of the request line of a health probe.
const PROBE_BYTES: usize = 256;
/// The HTTP requests that are served when there is no memory for their connection.
const MONITORING: [&str; 5] = ["/livez", "/readyz", "/health", "/metrics", "/status"];
/// CONNECT holds an id and an address.
const MAX_CONNECT_BYTES: u64 = 4096;
/// Delay after `accept` fails.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// Minimum interval between repetitions of a frequent warning.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The services that a connection may need.
#[derive(Debug, Clone)]
pub(super) struct Services {
    pub(super) context: Arc<Context>,
    pub(super) heartbeats: Arc<gateway::HeartbeatSenders>,
    pub(super) limits: ConnectionLimits,
    /// `None` if the node serves no HTTP.
    pub(super) web: Option<Arc<Web>>,
}

/// The protocols that a listener serves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Protocols {
    /// All protocols.
    All,
    /// HTTP only.
    Http,
}

/// The connection limits, shared by all listeners.
#[derive(Debug, Clone)]
pub(super) struct ConnectionLimits {
    slots: Arc<Semaphore>,
    rejecting: Arc<Semaphore>,
}

impl Default for ConnectionLimits {
    fn default() -> Self {
        Self {
            slots: Arc::new(Semaphore::new(MAX_CONNECTIONS)),
            rejecting: Arc::new(Semaphore::new(MAX_TURNED_AWAY)),
        }
    }
}

/// Accepts connections until the task is dropped.
pub(super) async fn listen(acceptor: Acceptor, protocols: Protocols, services: Services) {
    single_voter::wait_for_self_election(&services.context.handle, single_voter::ACCEPT_TIMEOUT)
        .await;
    let (mut failures, mut rejections) = (
        LogThrottle::new(LOG_INTERVAL),
        LogThrottle::new(LOG_INTERVAL),
    );
    // A descriptor to close when none is left, so that one more connection can be accepted and rejected.
    let mut spare = descriptors::spare();
    loop {
        let stream = match acceptor.accept().await {
            Ok(stream) => stream,
            Err(error) => {
                if failures.record(Instant::now()).is_some() {
                    log::warn!(error:%; "cannot accept a connection");
                }
                if !(is_out_of_descriptors(&error) && spare.take().is_some()) {
                    tokio::time::sleep(ACCEPT_RETRY_DELAY).await;
                }
                continue;
            }
        };
        if spare.is_none() {
            spare = descriptors::spare();
        }
        let account = &services.context.handle.store.memory.account;
        let slot = match (
            limit_reached_by(&stream),
            Arc::clone(&services.limits.slots).try_acquire_owned(),
            account.reserve(Purpose::Connections, gateway::CONNECTION_BYTES),
        ) {
            (None, Ok(permit), Ok(mut charge)) => {
                charge.settle(gateway::CONNECTION_BYTES);
                Slot::Free((permit, charge))
            }
            (limit, permit, charge) => {
                let refusal = charge.err();
                let reason = match (limit, permit, refusal) {
                    (Some(limit), ..) => too_few_descriptors(limit),
                    (None, Ok(_), Some(refusal)) => refusal.to_string(),
                    _ => too_many_clients(),
                };
                if rejections.record(Instant::now()).is_some() {
                    log::warn!(reason:%; "rejecting client connections");
                }
                let Ok(standing) = Arc::clone(&services.limits.rejecting).acquire_owned().await
                else {
                    return;
                };
                Slot::None {
                    reason,
                    standing,
                    lacks_memory: refusal.is_some(),
                }
            }
        };
        let services = services.clone();
        let (own, is_local) = (Task::default(), acceptor.is_local());
        let task = Arc::clone(&own);
        let serving = tokio::spawn(boxed(async move {
            let certificates = services.context.certificates.as_ref();
            let time_limit = slot.time_limit();
            let served = match admit(stream, is_local, certificates, time_limit, task).await {
                Ok(Some(accepted)) => services.serve_connection(accepted, protocols, slot).await,
                Ok(None) => Ok(()),
                Err(error) => Err(error),
            };
            if let Err(error) = served {
                log::debug!(error:%; "a connection ended early");
            }
        }));
        // Cannot fail: the cell is new.
        drop(own.set(serving.abort_handle()));
    }
}

/// Whether a new connection is within the limits.
enum Slot {
    Free((OwnedSemaphorePermit, Charge)),
    None {
        reason: String,
        standing: OwnedSemaphorePermit,
        lacks_memory: bool,
    },
}

impl Slot {
    /// The timeout for identifying the protocol.
    fn time_limit(&self) -> Duration {
        match self {
            Self::Free(_) => HANDSHAKE_TIMEOUT,
            Self::None { .. } => SHORT_HANDSHAKE_TIMEOUT,
        }
    }
}

fn too_few_descriptors(limit: u64) -> String {
    format!(
        "this node has no file descriptor left for another client (the limit is {limit}, part of it reserved); close \
         unused connections, or raise the limit (ulimit -n, or LimitNOFILE= in systemd)"
    )
}

fn too_many_clients() -> String {
    format!(
        "this node has reached its limit of {MAX_CONNECTIONS} connections; close unused connections"
    )
}

impl Services {
    async fn serve_connection(
        self,
        accepted: Accepted,
        protocols: Protocols,
        slot: Slot,
    ) -> io::Result<()> {
        self.context.peering.calls.stalls.add(&accepted.socket);
        let no_peer = accepted.refusal.map(str::to_owned);
        let Accepted {
            socket,
            caller,
            refusal,
            standing: _standing,
        } = accepted;
        let mut received = BytesMut::with_capacity(FIRST_BYTES);
        let subject = Subject::of_connection(Arc::clone(&self.context.users), &caller);
        let mut reader = FirstBytes {
            socket: &socket,
            time_limit: Some(slot.time_limit()),
            late: Box::pin(subject.misses_login()),
        };
        if !reader.fill(&mut received, 1).await? {
            return Ok(());
        }
        let begins = received.first().copied().map(DetectedProtocol::of);
        if protocols == Protocols::Http || begins == Some(DetectedProtocol::Http) {
            let Some(web) = self.web.as_ref().filter(|it| it.is_enabled()) else {
                return reject_http(&socket, "501 Not Implemented", web::DISABLED).await;
            };
            match refusal {
                Some(reason) => {
                    reader.fill_line(&mut received).await?;
                    let Some(answer) = web.probe(&received) else {
                        return reject_http(&socket, "400 Bad Request", reason).await;
                    };
                    socket.write_all(answer).await?;
                    return socket.lingering_close().await;
                }
                None => {
                    if let Slot::None {
                        reason,
                        lacks_memory: true,
                        ..
                    } = &slot
                    {
                        reader.fill_line(&mut received).await?;
                        if !is_monitoring(&received) {
                            return reject_http(&socket, "503 Service Unavailable", reason).await;
                        }
                    }
                    drop(reader);
                    self.context.handle.vitals.sockets.add(&socket);
                    web.serve(received.freeze(), socket, caller).await;
                }
            }
            return Ok(());
        }
        if !reader.fill(&mut received, WORD_BYTES).await? {
            return Ok(());
        }
        let word = received.first_chunk().copied().unwrap_or_default();
        received.advance(WORD_BYTES);
        let version = match Version::decode(word) {
            Ok(version) => version,
            Err(error) => return reject(&socket, &error.to_string()).await,
        };
        // A connection pool may open connections long before it uses them.
        let is_awaited = matches!(slot, Slot::Free(_)) && refusal.is_none();
        reader.time_limit.take_if(|_| is_awaited);
        if !reader.fill(&mut received, Header::LEN_BYTES).await? {
            return Ok(());
        }
        drop(reader);
        let is_peer = received
            .first_chunk::<{ Header::LEN_BYTES }>()
            .is_some_and(|word| Header::decode(*word).kind == Request::CONNECT);
        if !is_peer {
            if let Some(reason) = refusal {
                return reject(&socket, reason).await;
            }
            match slot {
                Slot::Free(_slot) => {
                    let (context, heartbeats) = (self.context, self.heartbeats);
                    gateway::serve(context, heartbeats, version, received, socket, caller).await;
                }
                Slot::None {
                    reason, standing, ..
                } => {
                    gateway::turn_away(self.context, version, received, socket, reason).await;
                    drop(standing);
                }
            }
            return Ok(());
        }
        // A peer is served regardless of the limits.
        let _slot = match slot {
            Slot::Free(slot) => Some(slot),
            Slot::None { .. } => None,
        };
        match timeout(HANDSHAKE_TIMEOUT, read_connect(&socket, &mut received)).await {
            Ok(announced) => {
                let inbound = Inbound {
                    announced: announced?,
                    refusal: no_peer,
                    received,
                    socket,
                };
                super::peer::serve(self, &caller, inbound).await;
                Ok(())
            }
            Err(_) => Ok(()),
        }
    }
}

/// Reads the bytes by which a connection identifies its protocol.
struct FirstBytes<'a, F> {
    socket: &'a Socket,
    /// The limit for each read.
    time_limit: Option<Duration>,
    /// Completes when the client is too late to log in.
    late: Pin<Box<F>>,
}

impl<F: Future<Output = ()>> FirstBytes<'_, F> {
    /// Reads until `received` holds `len` bytes. Returns false if the stream ends or time runs out.
    async fn fill(&mut self, received: &mut BytesMut, len: usize) -> io::Result<bool> {
        while received.len() < len {
            let read = async {
                tokio::select! {
                    biased;
                    read = self.socket.read(received) => read,
                        () = self.late.as_mut() => Ok(0),
                }
            };
            let read = match self.time_limit {
                None => read.await?,
                Some(time_limit) => timeout(time_limit, read).await.unwrap_or(Ok(0))?,
            };
            if read == 0 {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Reads the request line of an HTTP request, or as much of it as a health probe has.
    async fn fill_line(&mut self, received: &mut BytesMut) -> io::Result<()> {
        while !received.contains(&b'\n') && received.len() < PROBE_BYTES {
            let more = received.len() + 1;
            if !self.fill(received, more).await? {
                break;
            }
        }
        Ok(())
    }
}

fn is_monitoring(request_line: &[u8]) -> bool {
    let path = request_line
        .split(|byte| matches!(byte, b' ' | b'?'))
        .nth(1);
    MONITORING.iter().any(|it| Some(it.as_bytes()) == path)
}

async fn read_connect(socket: &Socket, received: &mut BytesMut) -> io::Result<(NodeId, String)> {
    let (header, body) = read_message(socket, received, MAX_CONNECT_BYTES).await?;
    match decode_request(header, body).map_err(io::Error::other)? {
        Request::Connect { id, address } => Ok((id, address)),
        _ => Err(io::ErrorKind::InvalidData.into()),
    }
}

/// Responds with a FAILURE to an unknown protocol or a rejected caller, and closes the connection.
async fn reject(socket: &Socket, reason: &str) -> io::Result<()> {
    let mut answer = BytesMut::new();
    let failure = Response::Failure {
        code: ErrorCode::PROTO,
        message: reason.to_owned(),
    };
    failure
        .encode(&mut answer)
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    socket.write_all(&answer).await?;
    socket.lingering_close().await
}

/// Like [`reject`], for HTTP.
async fn reject_http(socket: &Socket, status: &str, reason: &str) -> io::Result<()> {
    let answer = format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/plain\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{reason}\n",
        reason.len() + 1
    );
    socket.write_all(answer.as_bytes()).await?;
    socket.lingering_close().await
}
