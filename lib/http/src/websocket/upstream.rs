//! The [`Link`] of a stream's driver: Hrana over HTTP, which the node runs itself or forwards like a request of any client.

use std::sync::Arc;
use std::time::Duration;

use ferrolite_client::Error;
use ferrolite_client::driver::Sql;
use ferrolite_client::driver::link::{Call, CallError, Contract, Link, TransactionState};
use ferrolite_memory::Purpose;
use ferrolite_sql_text::{TransactionEffect, classify};
use http_body_util::BodyExt;
use hyper::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::protocol::Reply;
use crate::access::permit::Permit;
use crate::body::Body;
use crate::body::budget::Reservation;
use crate::body::upload::BufferedBody;
use crate::hrana::baton::{self, Loss};
use crate::hrana::error::{EXPIRED, StreamError};
use crate::hrana::model::{self, Request, Text};
use crate::hrana::retraction;
use crate::memory::{Buffer, Footprint, OUT_OF_MEMORY};
use crate::refusal::Refusal;
use crate::service::{Client, LEADER_TIMEOUT};
use crate::task::boxed;

pub(super) const PIPELINE: &str = "/v3/pipeline";
/// Responses up to this size are exempt from the response budget, so that a commit is always acknowledged.
const FREE_BYTES: usize = 16 << 10;
/// How long the driver replaces sessions that expire at once. Forwarding has its own wait for a leader.
const RETRY_DEADLINE: Duration = Duration::from_secs(1);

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

    pub(super) fn sql(sql: &str) -> Self {
        Self::internal(Request::Sequence(Text {
            sql: Some(model::Sql(sql.into())),
            sql_id: None,
        }))
    }
}

/// See the [module](self).
pub(super) struct Upstream {
    pub(super) login: Arc<Login>,
    /// `None` until the leader has opened the session.
    pub(super) baton: Option<String>,
    state: Option<TransactionState>,
    /// An earlier session may have written.
    has_lost_counts: bool,
}

/// A batch whose result is streamed.
#[derive(Clone, Copy)]
pub(super) struct OpenCursor<'a>(pub(super) &'a Payload);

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

/// Whether a request leaves a transaction open if all its statements succeed.
pub(super) fn opens(request: &Request) -> bool {
    let controls = request.statements().filter(|sql| baton::is_control(sql));
    let effects = controls.map(|sql| classify(sql).transaction);
    effects.filter(|it| *it != TransactionEffect::None).last() == Some(TransactionEffect::Opens)
}

impl From<StreamError> for Error {
    fn from(StreamError { code, message }: StreamError) -> Self {
        Self::Relayed {
            code: code.into(),
            message,
        }
    }
}

impl Link for Upstream {
    fn state(&self) -> Option<TransactionState> {
        self.state
    }

    fn address(&self) -> &str {
        "the leader"
    }

    fn retry_deadline(&self) -> Duration {
        RETRY_DEADLINE
    }

    async fn connect(&mut self, setup: &[&Sql], _: &Contract) -> Result<(), Error> {
        if self.has_lost_counts {
            // For this baton, the leader opens a session that rejects `last_insert_rowid()` instead of returning 0.
            self.baton = Some(baton::new(Loss::Counts).map_err(StreamError::from)?);
        }
        self.state = Some(TransactionState::Idle);
        for sql in setup {
            let error = match self.exchange(&Payload::sql(sql.text())).await {
                Ok(Ok(_)) => continue,
                // The latest `hello` may have named a user who cannot set it.
                Ok(Err(_)) => Error::StateLost("a setting is gone"),
                Err(failure) => failure.into_read_error(),
            };
            self.abandon();
            return Err(error);
        }
        Ok(())
    }
}

impl Call<Upstream> for &Payload {
    type Reply = Reply;

    async fn send(
        &mut self,
        link: &mut Upstream,
        _: &Sql,
        _: &Contract,
    ) -> Result<Reply, CallError> {
        let result = link.exchange(self).await?;
        result.map_err(|error| CallError::Sent(error.into()))
    }
}

impl Call<Upstream> for OpenCursor<'_> {
    type Reply = Download;

    async fn send(
        &mut self,
        link: &mut Upstream,
        _: &Sql,
        _: &Contract,
    ) -> Result<Download, CallError> {
        if link.loss() >= Loss::Settings {
            // The leader could replace an expired session silently.
            drop(
                link.exchange(&Payload::internal(Request::GetAutocommit))
                    .await?,
            );
        }
        let (baton, batch) = (link.baton.as_deref(), &self.0.request);
        let request = CursorRequest { baton, batch };
        let started = link
            .login
            .post("/v3/cursor", request, self.0, LEADER_TIMEOUT)
            .await;
        let download = started.map_err(|error| link.fail(error))?;
        if opens(batch) {
            link.state = Some(TransactionState::Open);
        }
        Ok(download)
    }
}

impl Upstream {
    pub(super) fn new(login: Arc<Login>) -> Self {
        Self {
            login,
            baton: None,
            state: Some(TransactionState::Idle),
            has_lost_counts: false,
        }
    }

    pub(super) fn in_transaction(&self) -> bool {
        self.state == Some(TransactionState::Open)
    }

    /// Gives up the session, whose state is no longer known.
    pub(super) fn abandon(&mut self) {
        if let Some(baton) = self.take_baton() {
            self.has_lost_counts = true;
            tokio::spawn(boxed(Arc::clone(&self.login).close(baton)));
        }
    }

    /// Closes the session, which rolls back its transaction.
    pub(super) async fn close(&mut self) {
        if let Some(baton) = self.take_baton() {
            Box::pin(Arc::clone(&self.login).close(baton)).await;
        }
    }

    /// Abandons the session if it no longer runs statements.
    pub(super) async fn probe(&mut self) {
        let (state, query) = (self.state, Payload::sql("SELECT 1"));
        match state.is_some() && matches!(self.exchange(&query).await, Ok(Ok(_))) {
            true => self.state = state,
            false => self.abandon(),
        }
    }

    /// Learns the transaction state after a cursor.
    pub(super) async fn refresh(&mut self) -> Result<(), CallError> {
        if self.loss() == Loss::Transaction {
            return self
                .exchange(&Payload::internal(Request::GetAutocommit))
                .await
                .map(drop);
        }
        self.state = Some(TransactionState::Idle);
        Ok(())
    }

    fn loss(&self) -> Loss {
        self.baton
            .as_deref()
            .and_then(baton::loss)
            .unwrap_or_default()
    }

    /// Ends the session here, and returns its baton if the leader keeps it.
    fn take_baton(&mut self) -> Option<String> {
        let is_kept = self.loss() > Loss::Nothing;
        self.state = None;
        self.baton.take().filter(|_| is_kept)
    }

    /// Handles the failure of a whole request.
    fn fail(&mut self, error: StreamError) -> CallError {
        // Such a refusal has not touched the session.
        if error.code == OUT_OF_MEMORY {
            return CallError::NotSent(error.into());
        }
        self.abandon();
        match error.code == EXPIRED {
            true => CallError::NotSent(Error::Closed),
            false => CallError::Sent(error.into()),
        }
    }

    /// Runs one request. The inner error is that of a statement.
    async fn exchange(
        &mut self,
        payload: &Payload,
    ) -> Result<Result<Reply, StreamError>, CallError> {
        let exchanged = self.pipeline(payload).await;
        exchanged.map_err(|error| self.fail(error))
    }

    async fn pipeline(
        &mut self,
        payload: &Payload,
    ) -> Result<Result<Reply, StreamError>, StreamError> {
        // If a pipeline started with ROLLBACK, the leader would replace an expired session silently, without its settings.
        let requests = &[
            &Request::GetAutocommit,
            &payload.request,
            &Request::GetAutocommit,
        ];
        let request = PipelineRequest {
            baton: self.baton.as_deref(),
            requests,
        };
        let mut download = self
            .login
            .post(PIPELINE, request, payload, LEADER_TIMEOUT)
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
        self.baton = Some(baton);
        self.state = Some(match is_autocommit {
            false => TransactionState::Open,
            true if self.in_transaction() && self.loss() == Loss::Transaction => {
                TransactionState::Aborted
            }
            true => TransactionState::Idle,
        });
        let place = result.into_result().map(|json| {
            let start = json.get().as_ptr().addr() - body.as_ptr().addr();
            start..start + json.get().len()
        });
        // The reply reuses the buffer. What surrounds it there is longer than its envelope.
        Ok(place.map(|place| {
            body.truncate(place.end);
            body.drain(..place.start);
            Reply {
                json: body,
                held: Some(download.held),
                memory,
            }
        }))
    }
}

impl Login {
    /// Closes a session. If that fails, it has expired or will expire.
    async fn close(self: Arc<Self>, baton: String) {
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
