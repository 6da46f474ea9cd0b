//! Probes the members of the cluster.
//!
//! `/version` needs no credentials. Its response shows that a member is reachable over HTTP, and gives the member's URL
//! and version.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt, Limited};
use hyper::Request;
use hyper::client::conn::http1::{self, SendRequest};
use hyper::header::{HOST, HeaderValue};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::body::Body;
use crate::headers::SERVED_BY;
use crate::node::Role;
use crate::node::erased::DynNode;
use crate::task::boxed;

/// Maximum length of a version string.
const VERSION_BYTES: usize = 100;

/// A member and the result of probing it.
#[derive(Debug, Clone)]
pub(crate) struct Member {
    pub(crate) id: u64,
    /// The address for other nodes.
    pub(crate) address: String,
    /// The URL for HTTP clients. Empty if unknown.
    pub(crate) url: String,
    /// The member's Ferrolite version. Empty if unknown.
    pub(crate) version: String,
    pub(crate) role: Role,
    pub(crate) leads: bool,
    /// The response time, or the reason why the probe failed.
    pub(crate) answered: Result<Duration, String>,
}

/// Probes the selected members concurrently, each with the given `timeout`.
pub(crate) async fn probe(
    node: &Arc<dyn DynNode>,
    is_wanted: impl Fn(u64) -> bool,
    timeout: Duration,
) -> Vec<Member> {
    let status = node.status();
    let leader = status.leader.map(|(leader, _)| leader);
    let mut probes = Vec::new();
    for (id, address, role) in status.members {
        if !is_wanted(id) {
            continue;
        }
        let mut member = Member {
            id,
            address,
            url: String::new(),
            version: String::new(),
            role,
            leads: leader == Some(id),
            answered: Ok(Duration::ZERO),
        };
        let answer = if id == status.id {
            (member.url, member.version) = (status.url.clone(), status.version.clone());
            None
        } else {
            let node = Arc::clone(node);
            let answer = async move {
                tokio::time::timeout(timeout, fetch_version(&*node, id, timeout)).await
            };
            Some(tokio::spawn(boxed(answer)))
        };
        probes.push((member, answer));
    }
    let mut members = Vec::with_capacity(probes.len());
    for (mut member, answer) in probes {
        if let Some(answer) = answer {
            match answer.await {
                Ok(Ok(Ok((url, version, took)))) => {
                    (member.url, member.version) = (url, version);
                    member.answered = Ok(took);
                }
                Ok(Ok(Err(error))) => member.answered = Err(error.to_string()),
                Ok(Err(_)) => member.answered = Err("request timed out".to_owned()),
                Err(error) => member.answered = Err(error.to_string()),
            }
        }
        members.push(member);
    }
    members
}

/// Returns a member's client URL, its version, and its response time.
async fn fetch_version(
    node: &dyn DynNode,
    member: u64,
    timeout: Duration,
) -> io::Result<(String, String, Duration)> {
    let begun = Instant::now();
    let mut connection = handshake(node.dial_within(member, timeout).await?).await?;
    let response = connection
        .send_request(version_request())
        .await
        .map_err(io::Error::other)?;
    if !response.status().is_success() {
        let status = response.status();
        return Err(io::Error::other(format!("the node returned {status}")));
    }
    let url = response.headers().get(SERVED_BY);
    let url = url.and_then(|url| url.to_str().ok()).unwrap_or_default();
    let url = url.to_owned();
    let body = Limited::new(response.into_body(), VERSION_BYTES);
    let version = body.collect().await.map_err(io::Error::other)?.to_bytes();
    let version = String::from_utf8_lossy(&version).into_owned();
    Ok((url, version, begun.elapsed()))
}

/// `GET /version`, which needs no credentials.
pub(crate) fn version_request() -> Request<Body> {
    let mut request = Request::new(Body::Whole(Bytes::new()));
    *request.uri_mut() = hyper::Uri::from_static("/version");
    let host = HeaderValue::from_static("member");
    request.headers_mut().insert(HOST, host);
    request
}

/// Opens an HTTP connection to another member.
pub(crate) async fn connect(node: &dyn DynNode, member: u64) -> io::Result<SendRequest<Body>> {
    handshake(node.dial(member).await?).await
}

/// Starts HTTP on a connection to another member. The connection closes when the returned sender is dropped.
pub(crate) async fn handshake(
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
) -> io::Result<SendRequest<Body>> {
    let connected = http1::handshake(TokioIo::new(stream)).await;
    let (sender, connection) = connected.map_err(io::Error::other)?;
    tokio::spawn(boxed(async move {
        if let Err(error) = connection.await {
            log::debug!(error:%; "HTTP connection to another node failed");
        }
    }));
    Ok(sender)
}
