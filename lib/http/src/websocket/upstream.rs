//! The client side of Hrana over HTTP, with which a stream reaches the leader.

use std::sync::Arc;
use std::time::Duration;

use ferrolite_memory::Purpose;
use http_body_util::BodyExt;
use hyper::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::protocol::Reply;
use crate::access::permit::Permit;
use crate::body::Body;
use crate::body::budget::Reservation;
use crate::body::upload::BufferedBody;
use crate::hrana::error::StreamError;
use crate::hrana::model::{Request, Sql, Text};
use crate::hrana::retraction;
use crate::memory::{Buffer, Footprint};
use crate::refusal::Refusal;
use crate::service::{Client, LEADER_TIMEOUT};

pub(super) const PIPELINE: &str = "/v3/pipeline";
/// Responses up to this size are exempt from the response budget, so that a commit is always acknowledged.
const FREE_BYTES: usize = 16 << 10;

/// A client whose `hello` was accepted.
pub(super) struct Login {
    pub(super) client: Client,
    pub(super) permit: Permit,
}

/// A request without references to stored SQL.
pub(super) struct Payload {
    pub(super) request: Request,
    /// Its size and its share of the body budget, if it comes from the client.
    pub(super) bytes: usize,
    pub(super) held: Option<Arc<Reservation>>,
    pub(super) memory: Footprint,
}

impl Payload {
    /// A request of the server's own.
    pub(super) fn internal(request: Request) -> Self {
        Self {
            request,
            bytes: 0,
            held: None,
            memory: Footprint::default(),
        }
    }

    pub(super) fn sql(sql: String) -> Self {
        Self::internal(Request::Sequence(Text {
            sql: Some(Sql(sql.into())),
            sql_id: None,
        }))
    }
}

/// The outcome of a request after which the session is still open.
pub(super) struct Exchange {
    pub(super) result: Result<Reply, StreamError>,
    pub(super) baton: String,
    pub(super) is_autocommit: bool,
}

#[derive(Serialize)]
struct PipelineRequest<'a> {
    baton: Option<&'a str>,
    requests: &'a [&'a Request],
}

#[derive(Serialize)]
struct CursorRequest<'a> {
    baton: Option<&'a str>,
    #[serde(flatten)]
    batch: &'a Request,
}

#[derive(Deserialize)]
struct PipelineResponse<'a> {
    baton: String,
    #[serde(borrow)]
    results: (
        Outcome<Autocommit>,
        Outcome<&'a RawValue>,
        Outcome<Autocommit>,
    ),
}

#[derive(Deserialize)]
struct Outcome<T> {
    response: Option<T>,
    error: Option<StreamError>,
}

impl<T> Outcome<T> {
    fn into_result(self) -> Result<T, StreamError> {
        self.response
            .ok_or_else(|| self.error.unwrap_or_else(|| aborted("a result is missing")))
    }
}

#[derive(Deserialize)]
struct Autocommit {
    is_autocommit: bool,
}

/// The error for an incomplete or malformed response.
pub(super) fn aborted(cause: impl std::fmt::Display) -> StreamError {
    let message = format!(
        "the statement or the leader failed during the response: whether the request took effect is unknown ({cause})"
    );
    StreamError::new("RESPONSE_ABORTED", message)
}

/// The error for a response that cannot be buffered. Its request has run, so nothing may invite a retry.
fn too_large(cause: &str) -> StreamError {
    let message =
        format!("{cause}: select fewer rows, or use HTTP; whether a write took effect is unknown");
    StreamError::new("RESPONSE_TOO_LARGE", message)
}

pub(super) fn out_of_memory(_: Refusal) -> StreamError {
    too_large("the response does not fit into the node's memory")
}

/// A response that is being received.
pub(super) struct Download {
    body: Body,
    pub(super) buffer: Buffer,
    held: Reservation,
    limit: usize,
}

impl Download {
    /// Appends the next chunk to the buffer. Returns false at the end of the response.
    pub(super) async fn receive(&mut self) -> Result<bool, StreamError> {
        let Some(frame) = self.body.frame().await else {
            return Ok(false);
        };
        let chunk = frame.map_err(aborted)?.into_data().unwrap_or_default();
        let charged = self
            .held
            .grow_to((self.buffer.data.len() + chunk.len()).saturating_sub(FREE_BYTES));
        charged.map_err(|refusal| {
            too_large(&match refusal.status {
                StatusCode::PAYLOAD_TOO_LARGE => {
                    format!("the response exceeds the limit of {} bytes", self.limit)
                }
                _ => "too many large responses in progress".to_owned(),
            })
        })?;
        self.buffer.extend(&chunk).map_err(out_of_memory)?;
        if chunk.len() > FREE_BYTES {
            // On the leader this task also encodes the result, and must not delay Raft messages.
            tokio::task::yield_now().await;
        }
        Ok(true)
    }
}

impl Login {
    /// Runs a request in the session that `baton` identifies, or in a new one.
    pub(super) async fn exchange(
        &self,
        baton: Option<&str>,
        payload: &Payload,
    ) -> Result<Exchange, StreamError> {
        // If a pipeline started with ROLLBACK, the leader would replace an expired session silently, without its settings.
        let requests = &[
            &Request::GetAutocommit,
            &payload.request,
            &Request::GetAutocommit,
        ];
        let mut download = self
            .post(
                PIPELINE,
                PipelineRequest { baton, requests },
                payload,
                LEADER_TIMEOUT,
            )
            .await?;
        while download.receive().await? {}
        let Buffer { data, mut memory } = download.buffer;
        memory.settle(0);
        let mut body = String::from_utf8(data).map_err(aborted)?;
        retraction::apply(&mut body).ok_or_else(|| aborted("malformed retraction"))?;
        let PipelineResponse {
            baton,
            results: (_, result, state),
        } = serde_json::from_str(&body).map_err(aborted)?;
        let is_autocommit = state.into_result()?.is_autocommit;
        let place = result.into_result().map(|json| {
            let start = json.get().as_ptr().addr() - body.as_ptr().addr();
            start..start + json.get().len()
        });
        // The reply reuses the buffer. What surrounds it there is longer than its envelope.
        let result = place.map(|place| {
            body.truncate(place.end);
            body.drain(..place.start);
            Reply {
                json: body,
                held: Some(download.held),
                memory,
            }
        });
        Ok(Exchange {
            result,
            baton,
            is_autocommit,
        })
    }

    /// Starts a batch whose result is streamed.
    pub(super) async fn cursor(
        &self,
        baton: Option<&str>,
        payload: &Payload,
    ) -> Result<Download, StreamError> {
        let batch = &payload.request;
        self.post(
            "/v3/cursor",
            CursorRequest { baton, batch },
            payload,
            LEADER_TIMEOUT,
        )
        .await
    }

    /// Closes a session. If that fails, it has expired or will expire.
    pub(super) async fn close(self: Arc<Self>, baton: String) {
        let payload = Payload::internal(Request::Close);
        let request = PipelineRequest {
            baton: Some(&baton),
            requests: &[&payload.request],
        };
        if let Ok(mut download) = self
            .post(PIPELINE, request, &payload, super::CLOSE_TIMEOUT)
            .await
        {
            // The connection to the leader is reused only after the whole response.
            while download.receive().await == Ok(true) {}
        }
    }

    async fn post(
        &self,
        route: &'static str,
        request: impl Serialize,
        payload: &Payload,
        leader_timeout: Duration,
    ) -> Result<Download, StreamError> {
        let service = &self.client.service;
        let mut json = Buffer::new(Footprint::of_request(
            &service.context.memory,
            payload.memory.bytes(),
        ));
        json.reserve(payload.bytes + payload.bytes / 8 + 256)?;
        json.serialize(&request)?;
        let held = match &payload.held {
            Some(held) => Arc::clone(held),
            None => Arc::new(service.context.body_budget.reserve(0)?),
        };
        let body = BufferedBody {
            bytes: json.freeze(),
            held,
        };
        let (head, body) = self
            .client
            .post(route, body, leader_timeout)
            .await?
            .into_parts();
        let budget = &service.response_budget;
        let mut download = Download {
            body,
            buffer: Buffer::new(Footprint::new(&service.context.memory, Purpose::Responses)),
            held: budget.reserve(0)?,
            limit: budget.max_body_bytes,
        };
        if head.status.is_success() {
            return Ok(download);
        }
        while download.receive().await? {}
        let text = &download.buffer.data;
        let plain = || Refusal::new(head.status, String::from_utf8_lossy(text).trim()).into();
        Err(StreamError::of_response(head.status, text).unwrap_or_else(plain))
    }
}
