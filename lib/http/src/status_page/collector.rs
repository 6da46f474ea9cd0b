//! Collects status reports from the other nodes.
//!
//! The nodes are queried concurrently, each with [`REQUEST_TIMEOUT`], and at most once a second for each user,
//! regardless of the number of open browsers. Connections are reused.

use std::collections::{BTreeMap, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Limited};
use hyper::client::conn::http1::SendRequest;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, HeaderValue};
use hyper::{Method, Request, StatusCode};
use parking_lot::Mutex;
use tokio::sync::OnceCell;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::statements::ReportWithStatements;
use crate::access::Rights;
use crate::body::Body;
use crate::body::reply::JSON;
use crate::forward::members;
use crate::headers::FORWARDED;
use crate::node::erased::DynNode;

/// Timeout for one node. The page shows which nodes did not respond, and the browser polls again soon.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// How long collected reports are reused.
const CACHE_TTL: Duration = Duration::from_secs(1);
/// Maximum size of a response, in bytes. Nodes bound the size of their own reports.
const MAX_RESPONSE_BYTES: usize = 4 << 20;

type Connection = SendRequest<Body>;
/// This node's report, and the other members' reports or the reasons why they are missing.
type Reports = (
    ReportWithStatements,
    BTreeMap<u64, Result<ReportWithStatements, String>>,
);
/// One round of requests to the other nodes, and when it ended.
type Round = OnceCell<(Instant, Reports)>;
/// Identifies a [`Sender`] without keeping its password: a keyed hash of its `Authorization` header and its caller, and its rights.
type SenderKey = (u64, Rights);

/// The client on whose behalf nodes are queried. Each node checks the credentials itself and allows no more than
/// `rights`.
#[derive(Clone, Copy)]
pub(super) struct Sender<'r> {
    pub(super) authorization: Option<&'r HeaderValue>,
    pub(super) caller: Option<&'r str>,
    pub(super) rights: Rights,
}

/// See the [module](self).
#[derive(Default)]
pub(super) struct Collector(Mutex<State>);

#[derive(Default)]
struct State {
    /// Nodes answer each sender differently, so senders do not share reports.
    recent: Vec<(SenderKey, Arc<Round>)>,
    hasher: RandomState,
    connections: HashMap<u64, Connection>,
}

impl Collector {
    /// Returns the current reports of all nodes.
    pub(super) async fn reports(&self, node: &Arc<dyn DynNode>, sender: Sender<'_>) -> Reports {
        let round = self.round_of(sender);
        let gather = async || {
            let reports = self.gather(node, sender).await;
            (Instant::now(), reports)
        };
        round.get_or_init(gather).await.1.clone()
    }

    /// The sender's round that is in progress or still fresh, or else a new one.
    fn round_of(&self, sender: Sender<'_>) -> Arc<Round> {
        let mut state = self.0.lock();
        let key = (
            state.hasher.hash_one((sender.authorization, sender.caller)),
            sender.rights,
        );
        state.recent.retain(|(_, round)| match round.get() {
            Some((ended, _)) => ended.elapsed() < CACHE_TTL,
            None => Arc::strong_count(round) > 1,
        });
        if let Some((_, round)) = state.recent.iter().find(|(known, _)| *known == key) {
            return Arc::clone(round);
        }
        let round = Arc::<Round>::default();
        state.recent.push((key, Arc::clone(&round)));
        round
    }

    async fn gather(&self, node: &Arc<dyn DynNode>, sender: Sender<'_>) -> Reports {
        let own = ReportWithStatements::own(&**node, sender.rights);
        let mut asked = JoinSet::new();
        for member in own
            .report
            .members
            .iter()
            .filter(|member| member.id != own.report.id)
        {
            let (id, node) = (member.id, Arc::clone(node));
            let kept = self.0.lock().connections.remove(&id);
            let request = request(Method::GET, "/overview?own", sender, Bytes::new());
            asked.spawn(async move {
                let answer = timeout(REQUEST_TIMEOUT, exchange(&*node, id, kept, request)).await;
                let too_late = || {
                    Err(format!(
                        "no response within {} s",
                        REQUEST_TIMEOUT.as_secs()
                    ))
                };
                (id, answer.unwrap_or_else(|_| too_late()))
            });
        }
        let mut answers = BTreeMap::new();
        while let Some(asked) = asked.join_next().await {
            // A task that panicked has already reported that. Its node is omitted.
            let Ok((id, answer)) = asked else { continue };
            let report = answer.and_then(|(connection, status, body)| {
                self.0.lock().connections.insert(id, connection);
                read(status, &body)
            });
            answers.insert(id, report);
        }
        (own, answers)
    }
}

/// Sends a POST request to another node and returns the response.
pub(super) async fn post(
    node: &dyn DynNode,
    member: u64,
    path: &'static str,
    sender: Sender<'_>,
    json: Bytes,
) -> Result<(StatusCode, Bytes), String> {
    let request = request(Method::POST, path, sender, json);
    let answer = timeout(REQUEST_TIMEOUT, exchange(node, member, None, request)).await;
    let (_, status, body) = answer.map_err(|_| "request timed out".to_owned())??;
    Ok((status, body))
}

fn request(method: Method, path: &'static str, sender: Sender<'_>, json: Bytes) -> Request<Body> {
    let mut request = Request::new(Body::Whole(json));
    *request.method_mut() = method;
    *request.uri_mut() = hyper::Uri::from_static(path);
    let headers = request.headers_mut();
    headers.insert(HOST, HeaderValue::from_static("node"));
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(JSON));
    headers.insert(FORWARDED, sender.rights.to_header(sender.caller));
    if let Some(authorization) = sender.authorization {
        headers.insert(AUTHORIZATION, authorization.clone());
    }
    request
}

async fn exchange(
    node: &dyn DynNode,
    member: u64,
    kept: Option<Connection>,
    request: Request<Body>,
) -> Result<(Connection, StatusCode, Bytes), String> {
    let kept = kept.filter(|kept| kept.is_ready() && !kept.is_closed());
    let mut connection = match kept {
        Some(kept) => kept,
        None => members::connect(node, member).await.map_err(to_message)?,
    };
    let response = connection.send_request(request).await.map_err(to_message)?;
    let status = response.status();
    let body = Limited::new(response.into_body(), MAX_RESPONSE_BYTES)
        .collect()
        .await;
    let body = body.map_err(|error| error.to_string())?.to_bytes();
    Ok((connection, status, body))
}

fn to_message(error: impl std::fmt::Display) -> String {
    error.to_string()
}

fn read(status: StatusCode, body: &[u8]) -> Result<ReportWithStatements, String> {
    match status {
        StatusCode::OK => {
            serde_json::from_slice(body).map_err(|error| format!("invalid response: {error}"))
        }
        StatusCode::UNAUTHORIZED => {
            Err("the node is running, but denied access to its status".to_owned())
        }
        status => Err(format!("the node returned HTTP status {}", status.as_u16())),
    }
}
