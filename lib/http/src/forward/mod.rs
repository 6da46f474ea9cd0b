//! Request forwarding from a follower to the leader. Bodies are streamed in both directions.

pub(crate) mod delivery;
pub(crate) mod heartbeat;
pub(crate) mod keepalive;
mod losses;
pub(crate) mod members;
mod pool;
pub(crate) mod tickets;

use std::sync::Arc;
use std::time::Duration;

use http_body_util::BodyExt;
use hyper::header::{
    CONNECTION, EXPECT, HOST, HeaderName, LOCATION, TE, TRAILER, TRANSFER_ENCODING, UPGRADE,
};
use hyper::http::{HeaderValue, request, uri};
use hyper::{Request, Response, StatusCode, Uri, Version};

use self::heartbeat::SILENCE_TIMEOUT;
use self::keepalive::Keepalives;
pub(crate) use self::losses::Losses;
use self::losses::Sent;
use self::pool::{ConnectionPool, PooledConnection};
use crate::access::permit::Permit;
use crate::body::{Body, reply};
use crate::compatibility::Tenant;
use crate::cross_origin::BROWSER_HEADERS;
use crate::headers::{FORWARDED, USER};
use crate::node::Leader;
use crate::node::erased::DynNode;
use crate::refusal::{self, Refusal};
use crate::route;

/// Hop-by-hop headers, which are not forwarded.
const HOP_BY_HOP: [HeaderName; 6] = [CONNECTION, EXPECT, TE, TRAILER, TRANSFER_ENCODING, UPGRADE];
/// How long a former leader may take to answer a request that it has already received.
const FORMER_LEADER_GRACE: Duration = Duration::from_secs(1);

/// Forwards requests over pooled connections.
pub(crate) struct Forwarder {
    node: Arc<dyn DynNode>,
    pool: ConnectionPool,
    keepalives: Arc<Keepalives>,
}

impl Forwarder {
    /// `stream_timeout` is how long the leader keeps an idle stream in a transaction.
    pub(crate) fn new(node: Arc<dyn DynNode>, stream_timeout: Duration) -> Self {
        let pool = ConnectionPool::default();
        Self {
            node,
            keepalives: Arc::new(Keepalives::new(pool.clone(), stream_timeout)),
            pool,
        }
    }

    /// Forwards a request to `leader`.
    pub(crate) async fn forward(
        &self,
        leader: u64,
        sender: &Permit,
        request: Request<Body>,
    ) -> Result<Response<Body>, Refusal> {
        let (link, mut losses) = (self.connect(leader).await?, Losses::default());
        self.send(link, sender, request, &mut losses).await
    }

    /// Returns a working connection to the leader. After a failure the request can be sent to the next leader.
    pub(crate) async fn connect(&self, leader: u64) -> Result<PooledConnection, Refusal> {
        let node = &*self.node;
        tokio::select! {
            biased;
            link = self.pool.get(node, leader) => link.map_err(|error| {
                let why = format!("leader not contactable: {}", describe(&error));
                Refusal::unavailable(why).with_code(refusal::UNDONE)
            }),
            _ = node.leader(|now| now != Leader::At(leader)) => Err(Refusal::no_leader()),
        }
    }

    /// Forwards a request over an established connection to the leader.
    pub(crate) async fn send(
        &self,
        link: PooledConnection,
        sender: &Permit,
        mut request: Request<Body>,
        losses: &mut Losses,
    ) -> Result<Response<Body>, Refusal> {
        for header in HOP_BY_HOP.iter().chain(&BROWSER_HEADERS) {
            request.headers_mut().remove(header);
        }
        let forwarded = sender.rights().to_header(sender.caller());
        request.headers_mut().insert(FORWARDED, forwarded);
        request.headers_mut().remove(USER);
        // A name that is not a valid header value is omitted.
        let user = sender.user();
        let user = user.and_then(|user| HeaderValue::from_bytes(user.as_bytes()).ok());
        if let Some(user) = user {
            request.headers_mut().insert(USER, user);
        }
        if !request.headers().contains_key(HOST) {
            let host = HeaderValue::from_static("leader");
            request.headers_mut().insert(HOST, host);
        }
        *request.version_mut() = Version::HTTP_11;
        *request.uri_mut() = path_of(request.uri());
        let (node, leader) = (&self.node, link.member);
        let covered = self.keepalives.cover(node, leader, &mut request);
        let is_lost = async {
            node.leader(|now| now != Leader::At(leader)).await;
            // Unless it has crashed or is partitioned, the former leader reports the outcome itself.
            tokio::time::sleep(FORMER_LEADER_GRACE).await;
        };
        let mut sent = Sent::now(&link.last_heard);
        let (answer, is_deposed) = tokio::select! {
            answer = self.exchange(link, request, &mut sent) => (answer, false),
            () = is_lost => {
                let message = "leadership lost: whether the request took effect is unknown";
                (Err(Refusal::lost(message)), true)
            }
        };
        if answer.as_ref().is_err_and(Refusal::is_lost) {
            let now = node.leader(|_| true).await;
            let is_replaced = is_deposed || (now != Leader::Unknown && now != Leader::At(leader));
            losses.record(leader, &sent, is_replaced);
        }
        match covered {
            Some(covered) => answer.map(|response| covered.relay(response)),
            None => answer,
        }
    }

    /// `sent` receives the time and the activity of the connection that carries the request.
    async fn exchange(
        &self,
        mut link: PooledConnection,
        mut request: Request<Body>,
        sent: &mut Sent,
    ) -> Result<Response<Body>, Refusal> {
        let response = loop {
            let mut error = match link.sender.try_send_request(request).await {
                Ok(response) => break response,
                Err(error) => error,
            };
            // hyper returns the request if the connection was closed before it was sent.
            let Some(unsent) = error.take_message() else {
                // The node's other connections may not have closed yet, and would make the next outcome unknown too.
                self.pool.clear();
                return Err(lost(error.error()));
            };
            request = unsent;
            link = self.connect(link.member).await?;
            *sent = Sent::now(&link.last_heard);
        };
        let mut response = response.map(Body::Forwarded);
        link.horizon = tickets::take_horizon(response.headers_mut()).unwrap_or(link.horizon);
        self.pool.keep(link);
        for header in &HOP_BY_HOP {
            response.headers_mut().remove(header);
        }
        Ok(response)
    }
}

/// Reads the whole body of a forwarded response, so that the request can be repeated if its leader fails meanwhile.
pub(crate) async fn buffered(response: Response<Body>) -> Result<Response<Body>, Refusal> {
    let (head, body) = response.into_parts();
    let body = body.collect().await.map_err(|error| lost(&error))?;
    Ok(Response::from_parts(head, Body::Whole(body.to_bytes())))
}

/// The error for a connection that failed after the request was sent.
fn lost(error: &dyn std::error::Error) -> Refusal {
    let cause = describe(error);
    Refusal::lost(format!(
        "leader lost: whether the request took effect is unknown ({cause})"
    ))
}

/// An error with its cause, which hyper leaves out of its messages.
fn describe(error: &dyn std::error::Error) -> String {
    match error.source() {
        Some(cause) => format!("{error}: {cause}"),
        None => error.to_string(),
    }
}

/// Strips the scheme and authority: a request to an origin server has only a path and a query.
fn path_of(uri: &Uri) -> Uri {
    let mut parts = uri::Parts::default();
    parts.path_and_query = uri.path_and_query().cloned();
    Uri::from_parts(parts).unwrap_or_default()
}

/// Redirects the client to the leader. Fails if the leader does not report its URL, or is replaced meanwhile.
pub(crate) async fn redirect(
    node: &Arc<dyn DynNode>,
    leader: u64,
    head: &request::Parts,
    timeout: Duration,
) -> Result<Response<Body>, Refusal> {
    let members = tokio::select! {
        members = members::probe(node, |id| id == leader, timeout.min(SILENCE_TIMEOUT)) => members,
        _ = node.leader(|now| now != Leader::At(leader)) => Vec::new(),
    };
    let url = members.into_iter().next().map(|leader| leader.url);
    let url = url.filter(|url| !url.is_empty());
    let tenant = head
        .extensions
        .get()
        .map(|Tenant(name)| route::path(name, ""));
    let tenant = tenant.unwrap_or_default();
    let location = url.map(|url| format!("{url}{tenant}{}", path_of(&head.uri)));
    let location = location.and_then(|url| HeaderValue::try_from(url).ok());
    let mut response = reply::empty(StatusCode::MOVED_PERMANENTLY);
    response
        .headers_mut()
        .insert(LOCATION, location.ok_or_else(Refusal::no_leader)?);
    Ok(response)
}
