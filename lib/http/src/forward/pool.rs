//! The pool of connections over which requests are forwarded to the leader.

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ferrolite_wire::outcome::Horizon;
use http_body_util::{BodyExt, Limited};
use hyper::client::conn::http1::SendRequest;
use hyper::header::HeaderValue;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};

use super::tickets::take_horizon;
use crate::body::Body;
use crate::forward::heartbeat::{self, LastHeard, Receiver};
use crate::forward::members;
use crate::node::erased::DynNode;
use crate::task::boxed;

/// Maximum number of idle connections.
const MAX_IDLE: usize = 64;
/// Unused connections are closed after one to two of these periods, so that their heartbeats do not wake an idle node.
const IDLE_PERIOD: Duration = Duration::from_secs(2);
/// Maximum size of the response to a connection's first request.
const HANDSHAKE_BYTES: usize = 4 << 10;

/// An HTTP connection to another member.
pub(crate) struct PooledConnection {
    pub(crate) member: u64,
    pub(crate) sender: SendRequest<Body>,
    pub(super) last_heard: LastHeard,
    /// That of the last response.
    pub(crate) horizon: Horizon,
    last_used: Instant,
}

impl PooledConnection {
    /// Connects, and checks that the member responds before anything is sent that could take effect.
    async fn open(node: &dyn DynNode, member: u64) -> io::Result<Self> {
        let stream = Receiver::new(node.dial(member).await?);
        let last_heard = stream.last_heard();
        let mut sender = members::handshake(stream).await?;
        let mut request = members::version_request();
        let version = HeaderValue::from(u16::from(heartbeat::VERSION));
        request.headers_mut().insert(heartbeat::HEADER, version);
        let response = sender.send_request(request).await;
        let (mut head, body) = response.map_err(io::Error::other)?.into_parts();
        let body = Limited::new(body, HANDSHAKE_BYTES).collect().await;
        let body = body.map_err(io::Error::other)?.to_bytes();
        if !head.status.is_success() {
            let reason = String::from_utf8_lossy(&body);
            let message = format!("the node returned {}: {}", head.status, reason.trim());
            return Err(io::Error::other(message));
        }
        let Some(horizon) = take_horizon(&mut head.headers) else {
            return Err(io::Error::other("the node is older than 0.3.0; upgrade it"));
        };
        if ![0, horizon.cluster].contains(&node.horizon().cluster) {
            return Err(io::Error::other("the node belongs to another cluster"));
        }
        sender.ready().await.map_err(io::Error::other)?;
        Ok(Self {
            member,
            sender,
            last_heard,
            horizon,
            last_used: Instant::now(),
        })
    }

    /// A connection that has missed a heartbeat is not used, because the outcome of a request would probably be
    /// unknown.
    fn is_healthy(&self) -> bool {
        !self.sender.is_closed() && self.last_heard.get().elapsed() < 2 * heartbeat::INTERVAL
    }
}

/// See the [module](self).
#[derive(Clone, Default)]
pub(crate) struct ConnectionPool(Arc<Mutex<Idle>>);

#[derive(Default)]
struct Idle {
    links: Vec<PooledConnection>,
    /// Whether the task that closes unused connections is running.
    is_swept: bool,
}

impl ConnectionPool {
    /// Returns an idle connection to `member`, or a new one.
    pub(crate) async fn get(
        &self,
        node: &dyn DynNode,
        member: u64,
    ) -> io::Result<PooledConnection> {
        if let Some(link) = self.take(member) {
            return Ok(link);
        }
        let opened = timeout(
            heartbeat::SILENCE_TIMEOUT,
            PooledConnection::open(node, member),
        )
        .await;
        opened.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
    }

    fn take(&self, member: u64) -> Option<PooledConnection> {
        let links = &mut self.0.lock().links;
        links.retain(|link| link.member == member && link.is_healthy());
        let free = links.iter().rposition(|link| link.sender.is_ready())?;
        Some(links.remove(free))
    }

    pub(super) fn clear(&self) {
        self.0.lock().links.clear();
    }

    /// Keeps a connection for the next request. Its current response may still be arriving, and is not cut off if it is dropped.
    pub(crate) fn keep(&self, mut link: PooledConnection) {
        link.last_used = Instant::now();
        let mut idle = self.0.lock();
        if idle.links.len() < MAX_IDLE {
            idle.links.push(link);
        }
        if !std::mem::replace(&mut idle.is_swept, true) {
            tokio::spawn(boxed(sweep(Arc::downgrade(&self.0))));
        }
    }
}

/// Closes unused connections until none is left.
async fn sweep(idle: Weak<Mutex<Idle>>) {
    loop {
        sleep(IDLE_PERIOD).await;
        let Some(idle) = idle.upgrade() else {
            return;
        };
        let mut idle = idle.lock();
        idle.links
            .retain(|link| link.last_used.elapsed() < IDLE_PERIOD);
        if idle.links.is_empty() {
            idle.is_swept = false;
            return;
        }
    }
}
