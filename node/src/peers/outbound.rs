//! The outbound connection to one peer, on which only this node writes.
//!
//! # Overlapping attempts
//!
//! During a partition a connection attempt gets no response, and the kernel retransmits at growing intervals. Waiting
//! for it would delay recovery by seconds, while a short timeout would exclude a peer that is merely slow. A new
//! attempt therefore starts at a fixed interval while the earlier ones continue, and the first to succeed is used. Each
//! attempt resolves the peer's name again.
//!
//! # Peers that are shutting down
//!
//! An application that dials for its node usually also accepts connections for it, and forwards them to the node. While
//! it shuts down, it closes each one before the handshake, and go-dqlite panics if one arrives after the node has stopped.
//! The node cannot announce its shutdown, because the application has already cut its connections. A peer that was
//! connected and now hangs up in this way is therefore not dialled for [`QUIET_PERIOD`], unless it connects first.

use std::io::{Error, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use bytes::{BufMut, BytesMut};
use ferrolite_consensus::NodeId;
use ferrolite_socket::Socket;
use ferrolite_wire::{Request, Version};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::HANDSHAKE_TIMEOUT;
use super::admission::Claimant;
use super::connector::{Connector, SHORTEST_TIMEOUT};
use super::framing::{put_frame, read_frame};
use super::handshake::{Answer, Hello, Identity};
use super::send_queue::SendQueue;
use crate::certificates::{Certificates, explain_tls_error, has_certificate};
use crate::liveness::Redial;
use crate::messages::{AUTOMATIC_ROLE, IS_RESPONSE, REQUIRED_CAPABILITIES, announcements};
use crate::replica::event::{Connection, Event};
use crate::replica::handle::Handle;
use crate::scheduling::buffers::Buffers;

const MIN_BACKOFF: Duration = Duration::from_millis(20);
/// The maximum interval between two attempts while messages are waiting.
const RETRY_INTERVAL: Duration = Duration::from_millis(400);
/// The maximum interval while there is nothing to send.
const IDLE_RETRY_INTERVAL: Duration = Duration::from_millis(1200);
/// How long a peer that is shutting down is not dialled. dqlite retries at this interval too.
const QUIET_PERIOD: Duration = Duration::from_secs(1);

/// Why a connection attempt failed.
pub(super) struct Failed {
    pub(super) reason: String,
    /// The peer accepted the connection, and closed it without a response.
    hung_up: bool,
}

impl From<String> for Failed {
    fn from(reason: String) -> Self {
        Self {
            reason,
            hung_up: false,
        }
    }
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        Self {
            hung_up: matches!(
                error.kind(),
                ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe
            ),
            // If the peer does not trust this node, the TLS error appears during the handshake.
            reason: explain_tls_error(error).to_string(),
        }
    }
}

/// The connection to one peer, re-established as long as the peer is a member.
pub(super) struct Outbound {
    pub(super) identity: Arc<Identity>,
    pub(super) handle: Handle,
    pub(super) to: NodeId,
    pub(super) address: String,
    pub(super) calls: Arc<Connector>,
    pub(super) outgoing: Arc<SendQueue>,
}

impl Outbound {
    pub(super) async fn run(self) {
        let outbound = Arc::new(self);
        let mut pause = MIN_BACKOFF;
        let (mut cause, mut was_connected) = (None, false);
        while let Some((socket, distrusted)) = outbound.dial(&mut pause, cause, was_connected).await
        {
            was_connected = true;
            let tls = has_certificate(&socket);
            log::info!(peer = outbound.to, address:% = outbound.address, tls; "connected to a peer");
            let connected_at = Instant::now();
            let ended = outbound.attend(socket, distrusted).await;
            // A peer that accepts connections and closes them at once is not dialled in a tight loop.
            if connected_at.elapsed() >= RETRY_INTERVAL {
                pause = MIN_BACKOFF;
            }
            match &ended {
                Ok(Redial::Silent) => {
                    log::info!(peer = outbound.to; "the connection to a peer is silent; reconnecting");
                }
                Ok(Redial::Greeted) => {
                    log::debug!(peer = outbound.to; "a peer has reconnected; replacing the connection to it");
                }
                Err(error) => {
                    log::info!(peer = outbound.to, error:%; "lost the connection to a peer");
                    if !outbound.report_failure() {
                        return;
                    }
                    sleep(pause).await;
                    pause = (pause * 2).min(RETRY_INTERVAL);
                }
            }
            cause = ended.ok();
        }
    }

    /// Makes attempts until one succeeds. Returns `None` if the peer should not be tried again.
    async fn dial(
        self: &Arc<Self>,
        pause: &mut Duration,
        mut cause: Option<Redial>,
        was_connected: bool,
    ) -> Option<(Socket, impl Future<Output = ()> + use<>)> {
        let mut attempts = JoinSet::new();
        let mut logged = String::new();
        let mut next = std::pin::pin!(sleep(Duration::ZERO));
        let (mut begun_at, mut is_due) = (Instant::now(), true);
        // Messages also collect during the pause before a reconnection, and the peer may have been removed in it.
        let was_member = was_connected || self.is_member();
        loop {
            // The application's dial function runs at most once at a time per member.
            if is_due && (attempts.is_empty() || !self.calls.is_calling(&self.address)) {
                let (outbound, responds) = (Arc::clone(self), cause == Some(Redial::Greeted));
                attempts.spawn(async move { outbound.connect(responds).await });
                begun_at = Instant::now();
            }
            if is_due {
                next.as_mut().reset(Instant::now() + RETRY_INTERVAL);
            }
            is_due = tokio::select! {
                biased;
                Some(Ok(result)) = attempts.join_next() => match result {
                    Ok(connection) => {
                        self.calls.set_reachable(self.to, true);
                        // A node that starts after its removal would conclude from earlier messages that it is still a member.
                        if was_member && !self.is_member() {
                            self.outgoing.disconnected();
                        }
                        return Some(connection);
                    }
                    Err(Failed { reason: error, hung_up }) => {
                        self.calls.set_reachable(self.to, false);
                        // Log once per reason, not once per attempt.
                        if logged != error {
                            let address = &self.address;
                            log::log!(self.failure_level(), peer = self.to, address:%, error:%; "cannot connect to a peer");
                            logged = error;
                        }
                        if !self.report_failure() {
                            return None;
                        }
                        if attempts.is_empty() {
                            let is_quiet = was_connected && hung_up && self.calls.has_dial_function();
                            let delay = if is_quiet { QUIET_PERIOD } else { *pause };
                            next.as_mut().reset(Instant::now() + delay);
                            *pause = (*pause * 2).min(RETRY_INTERVAL);
                        }
                        false
                    }
                },
                requested = self.outgoing.redial_requested() => {
                    cause = Some(requested);
                    true
                }
                () = &mut next => {
                    if *pause == RETRY_INTERVAL {
                        let wanted = self.outgoing.wanted();
                        drop(tokio::time::timeout_at(begun_at + IDLE_RETRY_INTERVAL, wanted).await);
                    }
                    true
                }
            };
        }
    }

    /// A node that is joining is not trusted until its key is recorded, which follows at once.
    fn failure_level(&self) -> log::Level {
        let status = self.handle.status.borrow();
        let has_key = |id| {
            status
                .configuration
                .as_ref()
                .is_some_and(|it| Certificates::is_recorded(it, id))
        };
        match has_key(self.identity.id) && !has_key(self.to) {
            true => log::Level::Info,
            false => log::Level::Warn,
        }
    }

    /// A node that knows no configuration yet takes any peer for a member.
    fn is_member(&self) -> bool {
        let status = self.handle.status.borrow();
        let members = status.configuration.as_ref();
        members.is_none_or(|members| members.member(self.to).is_some())
    }

    /// Drops the waiting messages, and reports their loss. Returns whether to try again, which is only done for members.
    fn report_failure(&self) -> bool {
        self.outgoing.disconnected();
        self.handle.send(Event::Unreachable(self.to));
        let is_member = self.is_member();
        if !is_member {
            log::info!(peer = self.to; "this peer is not a member; reconnecting only when there is a message for it");
        }
        is_member
    }

    /// Returns the connection, and a future that completes when the peer's certificate is no longer trusted.
    pub(super) async fn connect(
        &self,
        responds: bool,
    ) -> Result<(Socket, impl Future<Output = ()> + use<>), Failed> {
        let opening = self
            .calls
            .open_with_distrust(&self.address, SHORTEST_TIMEOUT);
        let (socket, distrusted) = opening.await.map_err(|error| error.to_string())?;
        let socket = timeout(HANDSHAKE_TIMEOUT, self.greet(socket, responds))
            .await
            .unwrap_or_else(|_| Err("timed out".to_owned().into()))?;
        if let Some(certificates) = self.calls.certificates() {
            certificates.observe(self.to, &socket);
        }
        Ok((socket, distrusted))
    }

    async fn greet(&self, mut socket: Socket, responds: bool) -> Result<Socket, Failed> {
        let mut out = BytesMut::new();
        out.put_slice(&Version::One.encode());
        let connect = Request::Connect {
            id: self.identity.id,
            address: self.identity.address.clone(),
        };
        connect
            .encode(&mut out)
            .map_err(|error| error.to_string())?;
        let role = if self.identity.leaves_role {
            AUTOMATIC_ROLE
        } else {
            0
        };
        let response = if responds { IS_RESPONSE } else { 0 };
        if self
            .handle
            .store
            .proof
            .superblock
            .is_counted
            .get()
            .is_none()
        {
            // Counting the start syncs twice, which must not block the network threads.
            let store = Arc::clone(&self.handle.store);
            let count = move || store.proof.superblock.count_start();
            drop(self.handle.workers.run(count).await);
        }
        let hello = Hello {
            capabilities: REQUIRED_CAPABILITIES | role | response,
            cluster: *self.identity.cluster.borrow(),
            from: self.identity.id,
            to: self.to,
            incarnation: self.identity.incarnation,
            files_done: self.handle.store.mark.done(),
            functions: super::handshake::functions_checksum(&self.handle.store.functions()),
            version: Some(announcements::Version::own()),
            cluster_version: announcements::CLUSTER_VERSION,
            standing: Claimant::own(&self.handle).standing,
        };
        put_frame(&mut out, &hello.encode())?;
        socket.write_all(&out).await?;
        let answer = read_frame(&mut socket, &Buffers::new()).await?;
        let answer = Answer::decode(&answer).ok_or("invalid handshake response".to_owned())?;
        let Some(reason) = answer.refusal() else {
            return Ok(socket);
        };
        match answer {
            Answer::Copy(_) => {
                log::error!(peer = self.to, reason; "a peer has found that this node is a copy");
                self.handle.send(Event::Copy);
            }
            Answer::RolledBack(starts) => self.handle.send(Event::RolledBack(starts)),
            _ => {}
        }
        Err(format!("the peer refused the connection: {reason}").into())
    }

    /// Serves the connection until it fails or the replica requests its replacement.
    async fn attend(
        &self,
        socket: Socket,
        distrusted: impl Future<Output = ()>,
    ) -> Result<Redial, Error> {
        let socket = Arc::new(socket);
        self.outgoing.connected(Arc::clone(&socket));
        self.handle
            .send(Event::Connection(self.to, Connection::Established));
        let error = tokio::select! {
            biased;
            cause = self.outgoing.redial_requested() => return Ok(cause),
            ended = self.outgoing.attend(&socket) => ended,
            ended = closed(&socket) => ended,
            () = distrusted => Error::other("its certificate is no longer trusted"),
        };
        self.outgoing.take_redial().ok_or(error)
    }
}

/// Waits until the peer closes the connection. It never writes on it.
async fn closed(socket: &Socket) -> Error {
    match socket.read(&mut BytesMut::new()).await {
        Ok(0) => Error::new(ErrorKind::ConnectionReset, "closed by the peer"),
        Ok(_) => Error::new(
            ErrorKind::InvalidData,
            "unexpected data from the peer on a send-only connection",
        ),
        Err(error) => explain_tls_error(error),
    }
}
