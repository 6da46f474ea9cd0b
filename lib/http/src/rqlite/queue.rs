//! Queued writes: requests that are acknowledged before they are committed.
//!
//! One task batches the requests and writes them in order, with retries. Sequence numbers are local to the node and
//! start at its start time in nanoseconds. The queue is held only in memory and is lost with the node, which clients
//! accept by using it.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use ferrolite_sql_text::lexer::tokens;
use ferrolite_sql_text::statements;
use http_body_util::BodyExt;
use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::{HeaderMap, Response, StatusCode};
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::sync::{mpsc, oneshot, watch};

use super::change_count::ChangeCount;
use super::foreign_keys::{self, ForeignKeys};
use super::request::{self, SqlRequest};
use super::run::{self, RequestOptions};
use super::state::State;
use super::{DEFAULT_TIMEOUT, Submission, failure, read_statements, sql};
use crate::access::Rights;
use crate::body::{self, Body};
use crate::execution::retry_guard::{Resent, RetryGuard};
use crate::forward::{FORWARDED, Forwarder};
use crate::node::{Leader, Node, ReadConsistency};
use crate::permit::Permit;
use crate::refusal::Refusal;
use crate::service::{Call, Service};
use crate::{reply, route};

/// A batch is closed once it has this many statements.
const BATCH_STATEMENTS: usize = 128;
/// How long the first request of a batch waits for more.
const BATCH_DELAY: Duration = Duration::from_millis(50);
/// Maximum number of queued requests.
const MAX_QUEUED: usize = 1024;
/// Delay before a failed batch is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);

struct Item {
    number: u64,
    origin: Origin,
    sql_request: Submission,
    /// Its statements create session state, which must not reach those of other requests.
    is_stateful: bool,
    /// Receives the response, without its closing brace, if the request fails.
    failed: oneshot::Sender<String>,
}

/// The leader's response to a batch.
#[derive(Default, Deserialize)]
struct Written {
    results: Vec<Box<RawValue>>,
    error: Option<String>,
    /// Whether the error can pass. Older leaders do not report that.
    transient: Option<bool>,
}

/// The database, sender and options, which all requests in a batch must share.
#[derive(PartialEq, Eq)]
struct Origin {
    database: String,
    /// Sent to the leader if the batch is forwarded.
    authorization: Option<HeaderValue>,
    permit: Permit,
    foreign_keys: ForeignKeys,
    /// The batch is a single request that runs in one transaction.
    transaction: bool,
}

impl Origin {
    fn options(&self) -> RequestOptions {
        RequestOptions {
            transaction: self.transaction,
            foreign_keys: self.foreign_keys,
            ..RequestOptions::QUEUED
        }
    }
}

/// See the [module](self).
pub(crate) struct Queue {
    items: mpsc::Sender<Item>,
    written: watch::Receiver<u64>,
    /// The last sequence number issued, and the writer task's channels until that task is spawned.
    next: Mutex<(u64, Option<Start>)>,
}

struct Start {
    items: mpsc::Receiver<Item>,
    written: watch::Sender<u64>,
}

impl Queue {
    pub(crate) fn new() -> Self {
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
        let now = now.unwrap_or_default().as_nanos();
        let now = u64::try_from(now).unwrap_or_default();
        let (items, waiting) = mpsc::channel(MAX_QUEUED);
        let (written, last_written) = watch::channel(0);
        let start = Start {
            items: waiting,
            written,
        };
        Self {
            items,
            written: last_written,
            next: Mutex::new((now, Some(start))),
        }
    }

    /// The sequence number up to which the queue has been processed.
    pub(crate) fn written(&self) -> u64 {
        *self.written.borrow()
    }

    /// Waits until all accepted requests have been processed.
    pub(crate) async fn drain(&self) {
        let (last, is_unused) = {
            let next = self.next.lock();
            (next.0, next.1.is_some())
        };
        if !is_unused {
            self.reach(last).await;
        }
    }

    async fn reach(&self, number: u64) {
        let mut written = self.written.clone();
        if written
            .wait_for(|written| *written >= number)
            .await
            .is_err()
        {
            log::warn!("queued writes lost: the queue's writer task has stopped");
        }
    }

    async fn push<N: Node>(
        &self,
        service: &Service<N>,
        origin: Origin,
        sql_request: Submission,
        is_stateful: bool,
        failed: oneshot::Sender<String>,
    ) -> Result<u64, Refusal> {
        let slot = self.items.reserve().await;
        let slot =
            slot.map_err(|_| Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "queue closed"))?;
        // Holding the lock keeps the queue in sequence number order.
        let mut next = self.next.lock();
        if let Some(start) = next.1.take() {
            let (node, forwarder) = (Arc::clone(&service.node), Arc::clone(&service.forwarder));
            tokio::spawn(write_all(start, node, forwarder));
        }
        next.0 += 1;
        slot.send(Item {
            number: next.0,
            origin,
            sql_request,
            is_stateful,
            failed,
        });
        Ok(next.0)
    }
}

pub(super) async fn enqueue<N: Node>(
    service: &Service<N>,
    call: Call,
) -> Result<Response<Body>, Refusal> {
    let timeout = call
        .parameters
        .duration("timeout")?
        .unwrap_or(DEFAULT_TIMEOUT);
    let wait = call.parameters.has("wait");
    if !call.parameters.has("noleader") {
        let known = service.node.leader(|leader| leader != Leader::Unknown);
        let known = tokio::time::timeout(timeout, known).await;
        known.map_err(|_| Refusal::no_leader())?;
    }
    let mut origin = Origin {
        database: call.database.clone(),
        authorization: call.headers.get(AUTHORIZATION).cloned(),
        permit: call.permit.clone(),
        foreign_keys: ForeignKeys::of(&call.headers),
        transaction: call.parameters.has("transaction"),
    };
    let permit = call.permit.clone();
    let mut sql_request = match read_statements(service, call).await {
        // An empty request with `wait` waits for the earlier requests.
        Err(refusal) if wait && refusal.message == request::NO_STATEMENTS => Submission::default(),
        sql_request => sql_request?,
    };
    if sql_request
        .statements
        .iter()
        .any(|sql_request| sql::is_disallowed(&sql_request.sql))
    {
        return Err(Refusal::bad_request(sql::DISALLOWED_PRAGMA));
    }
    if origin.transaction {
        remove_own_transaction(&mut sql_request.statements);
    }
    origin.transaction &= needs_transaction(&sql_request.statements);
    // Errors can only be reported before the request is acknowledged.
    let state = State::after(
        origin.foreign_keys,
        &sql_request.statements,
        origin.options().wrapping(),
    )?;
    for SqlRequest { sql, arguments } in &sql_request.statements {
        let checked = arguments.check(sql);
        checked.map_err(|mismatch| Refusal::bad_request(mismatch.to_string()))?;
    }
    let is_stateful = state.is_stateful || origin.transaction;
    let (failed, mut failure) = oneshot::channel();
    let pushed = service
        .queue
        .push(service, origin, sql_request, is_stateful, failed);
    let number = pushed.await?;
    if wait {
        let written = tokio::time::timeout(timeout, service.queue.reach(number)).await;
        written.map_err(|_| Refusal::new(StatusCode::REQUEST_TIMEOUT, "queue wait timeout"))?;
        // The queue also moves past writes that it has discarded.
        permit.check(Rights::WRITE).await?;
    }
    let failure = failure.try_recv().ok().filter(|_| wait);
    let results = failure.as_deref().unwrap_or(r#"{"results":[]"#);
    let mut response = reply::json(format!(r#"{results},"sequence_number":{number}}}"#));
    foreign_keys::report(
        Some(state.leaves_foreign_keys_off()),
        response.headers_mut(),
    );
    Ok(response)
}

/// Whether a request needs a transaction around it to be atomic. Some clients always ask for one, and their single
/// statements can still share a batch.
fn needs_transaction(request: &[SqlRequest]) -> bool {
    let all = || request.iter().flat_map(|it| statements(&it.sql));
    let first = all().find(|text| !sql::is_pragma(text));
    // A script stops at its first error, so its own transaction is enough.
    let has_own = first.is_some_and(sql::is_begin)
        && request.iter().filter(|it| !sql::is_pragma(&it.sql)).count() <= 1;
    // OR FAIL keeps a part of a statement.
    let may_keep = |text: &str| tokens(text).any(|token| token.is_keyword(text, "fail"));
    !has_own && (all().nth(1).is_some() || first.is_some_and(may_keep))
}

/// Removes a BEGIN and a COMMIT that enclose a request. They would commit the statements that follow an error.
fn remove_own_transaction(request: &mut Vec<SqlRequest>) {
    let is_statement = |it: &SqlRequest| !sql::is_pragma(&it.sql);
    let first = request.iter().position(is_statement);
    let (Some(first), Some(last)) = (first, request.iter().rposition(is_statement)) else {
        return;
    };
    let is = |at: usize, keyword| {
        let sql = request.get(at).map_or("", |it| &it.sql);
        sql::starts_with(sql, keyword) && statements(sql).nth(1).is_none()
    };
    if is(first, "begin") && (is(last, "commit") || is(last, "end")) {
        request.remove(last);
        request.remove(first);
    }
}

/// Whether a request is a batch from another node's queue. Only those are forwarded with the right to write but not to read.
pub(super) fn is_forwarded_batch(call: &Call) -> bool {
    call.headers.contains_key(FORWARDED) && !call.rights.read
}

/// Writes batches until the queue is closed.
async fn write_all<N: Node>(mut start: Start, node: Arc<N>, forwarder: Arc<Forwarder>) {
    let mut ahead = None;
    while let Some(first) = next(&mut ahead, &mut start.items).await {
        let (origin, mut statements) = (first.origin, first.sql_request.statements);
        let mut held = vec![first.sql_request.held];
        let mut requests = vec![(run::nonempty(&statements).count(), first.failed)];
        let mut last = first.number;
        let gathering = tokio::time::sleep(BATCH_DELAY);
        tokio::pin!(gathering);
        while statements.len() < BATCH_STATEMENTS && !first.is_stateful {
            let item = tokio::select! {
                item = start.items.recv() => item,
                () = &mut gathering => None,
            };
            match item {
                Some(item) if item.origin == origin && !item.is_stateful => {
                    let results = run::nonempty(&item.sql_request.statements).count();
                    requests.push((results, item.failed));
                    statements.extend(item.sql_request.statements);
                    held.push(item.sql_request.held);
                    last = item.number;
                }
                other => {
                    ahead = other;
                    break;
                }
            }
        }
        let mut may_have_run = false;
        let written = loop {
            let refusal = match write_permitted(&node, &forwarder, &origin, &statements).await {
                Ok(written) => break written,
                Err(refusal) => refusal,
            };
            let reason = refusal.message.as_str();
            may_have_run |= refusal.is_lost() || reason.contains("leadership lost");
            if refusal.status != StatusCode::SERVICE_UNAVAILABLE || start.items.is_closed() {
                log::error!(reason; "queued writes lost: cannot commit them");
                break Written {
                    error: Some(refusal.message),
                    ..Written::default()
                };
            }
            log::warn!(reason; "cannot commit queued writes; retrying");
            tokio::time::sleep(RETRY_DELAY).await;
        };
        report(&written, may_have_run, requests);
        drop(held);
        start.written.send_replace(last);
    }
}

async fn next(ahead: &mut Option<Item>, items: &mut mpsc::Receiver<Item>) -> Option<Item> {
    match ahead.take() {
        Some(item) => Some(item),
        None => items.recv().await,
    }
}

/// Sends each request of a batch its response, if it has failed. `requests` has the number of results of each.
fn report(written: &Written, may_have_run: bool, requests: Vec<(usize, oneshot::Sender<String>)>) {
    #[derive(Deserialize)]
    struct Outcome {
        error: Option<String>,
    }
    let error = |result: &&str| serde_json::from_str::<Outcome>(result).ok()?.error;
    let mut results = written.results.iter().map(|result| result.get());
    for (count, failed) in requests {
        let own: Vec<&str> = results.by_ref().take(count).collect();
        if failed.is_closed() || count == 0 {
            continue;
        }
        let Some(error) = written.error.clone().or_else(|| own.iter().find_map(error)) else {
            continue;
        };
        let response = if may_have_run {
            let message = format!(
                "leadership lost: whether the request took effect is unknown (its retry failed: {error})"
            );
            failure::response(count, &message, true)
        } else if written.error.is_some() {
            failure::response(count, &error, true)
        } else {
            format!(r#"{{"results":[{}]"#, own.join(","))
        };
        // The client may have stopped waiting.
        let _ = failed.send(response);
    }
}

/// Writes a batch, unless its sender has lost write access since it was queued.
async fn write_permitted<N: Node>(
    node: &Arc<N>,
    forwarder: &Forwarder,
    origin: &Origin,
    statements: &[SqlRequest],
) -> Result<Written, Refusal> {
    origin.permit.check(Rights::WRITE).await?;
    let writing = pin!(write(node, forwarder, origin, statements));
    origin.permit.during(Rights::WRITE, writing).await
}

/// Writes a batch on the leader. Errors of individual statements do not fail it.
async fn write<N: Node>(
    node: &Arc<N>,
    forwarder: &Forwarder,
    origin: &Origin,
    statements: &[SqlRequest],
) -> Result<Written, Refusal> {
    if statements.is_empty() {
        return Ok(Written::default());
    }
    let response = match node.leader(|leader| leader != Leader::Unknown).await {
        Leader::Here => write_here(&**node, origin, statements.to_vec()).await?,
        Leader::At(leader) => {
            let mut path = route::path(&origin.database, "/db/execute");
            if origin.transaction {
                path.push_str("?transaction");
            }
            let mut headers = HeaderMap::new();
            headers.extend(origin.authorization.clone().map(|it| (AUTHORIZATION, it)));
            origin.foreign_keys.add_to(&mut headers);
            let (user, body) = (origin.permit.user().cloned(), request::write(statements));
            forwarder
                .post(node, leader, &path, headers, user, body.into())
                .await?
        }
        Leader::Unknown => return Err(Refusal::no_leader()),
    };
    let written = serde_json::from_slice::<Written>(&response);
    let written = written.map_err(|error| Refusal::bad_request(error.to_string()))?;
    let Some(error) = written.error else {
        return Ok(written);
    };
    // A transaction that would fail again must not block the queue.
    let permanent = [run::TRANSACTION_ENDED, "constraint failed", "too large"];
    let is_transient = || !permanent.iter().any(|text| error.contains(text));
    Err(match written.transient.unwrap_or_else(is_transient) {
        true => Refusal::new(StatusCode::SERVICE_UNAVAILABLE, error),
        false => Refusal::bad_request(error),
    })
}

async fn write_here<N: Node>(
    node: &N,
    origin: &Origin,
    statements: Vec<SqlRequest>,
) -> Result<Bytes, Refusal> {
    let session = node.open_for(&origin.permit, &origin.database, ReadConsistency::Newest);
    let mut session = RetryGuard::new(session.await?, Resent::default());
    let (options, mut count) = (origin.options(), ChangeCount::default());
    let body = body::produce(move |mut out| async move {
        run::answer(&mut session, &statements, &options, &mut count, &mut out).await?;
        out.push("}");
        Ok(out)
    });
    let response = body.await?.collect().await;
    Ok(response
        .map_err(|error| Refusal::lost(error.to_string()))?
        .to_bytes())
}
