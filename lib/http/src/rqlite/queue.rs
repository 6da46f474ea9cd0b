//! Queued writes: requests that are acknowledged before they are committed.
//!
//! One task batches the requests and writes them in order, with retries. Sequence numbers are local to the node and
//! start at its start time in nanoseconds. The queue is held only in memory and is lost with the node, which clients
//! accept by using it.

mod outcome;

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use ferrolite_memory::Account;
use ferrolite_sql_text::lexer::tokens;
use ferrolite_sql_text::statements;
use ferrolite_wire::ErrorCode;
use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::{HeaderMap, Response, StatusCode};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot, watch};

use self::outcome::{Failed, Outcome};
use super::change_count::ChangeCount;
use super::foreign_keys::{self, ForeignKeys};
use super::request::{self, SqlRequest, Statements};
use super::run::{self, RequestOptions};
use super::state::State;
use super::{DEFAULT_TIMEOUT, failure, read_statements, sql};
use crate::access::Rights;
use crate::body::{self, Body, CHUNK_BYTES};
use crate::erased::{DynNode, boxed};
use crate::execution::retry_guard::{Attempt, RetryGuard};
use crate::forward::{FORWARDED, Forwarder};
use crate::memory::Footprint;
use crate::node::{Chunks, Leader, ReadConsistency};
use crate::permit::Permit;
use crate::refusal::Refusal;
use crate::reply::{self, reply};
use crate::route;
use crate::service::{Call, Service};

/// A batch is closed once it has this many statements.
const BATCH_STATEMENTS: usize = 128;
/// A request joins a batch only if both together are charged less than this.
const BATCH_BYTES: usize = 1 << 20;
/// How long the first request of a batch waits for more.
const BATCH_DELAY: Duration = Duration::from_millis(50);
/// Maximum number of queued requests.
const MAX_QUEUED: usize = 1024;
/// Delay before a failed batch is retried.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// How often a batch is retried that has run out of memory. The queue itself may hold what it lacks.
const MEMORY_RETRIES: u32 = 30;

struct Item {
    number: u64,
    origin: Origin,
    statements: Statements,
    /// Covers the copies that writing the statements takes.
    memory: Footprint,
    /// Its statements create session state, which must not reach those of other requests.
    is_stateful: bool,
    failed: oneshot::Sender<Failed>,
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
    /// The sequence number before that of the first request.
    base: u64,
    tail: Mutex<Tail>,
}

struct Tail {
    /// The last sequence number issued.
    number: u64,
    /// The writer task's channels, until that task is spawned.
    start: Option<Start>,
    is_closed: bool,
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
            base: now,
            tail: Mutex::new(Tail {
                number: now,
                start: Some(start),
                is_closed: false,
            }),
        }
    }

    /// The sequence number up to which the queue has been processed.
    pub(crate) fn written(&self) -> u64 {
        *self.written.borrow()
    }

    /// The number of accepted requests that have not been processed.
    pub(crate) fn pending(&self) -> u64 {
        let processed = self.written().max(self.base);
        self.tail.lock().number - processed
    }

    /// Accepts no more requests.
    pub(crate) fn close(&self) {
        self.tail.lock().is_closed = true;
    }

    /// Waits until all accepted requests have been processed.
    pub(crate) async fn drain(&self) {
        let (last, is_unused) = {
            let tail = self.tail.lock();
            (tail.number, tail.start.is_some())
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

    async fn push(
        &self,
        service: &Service,
        origin: Origin,
        statements: Statements,
        is_stateful: bool,
        failed: oneshot::Sender<Failed>,
    ) -> Result<u64, Refusal> {
        let mut memory = Footprint::of_request(&service.memory, statements.bytes());
        let authorization_bytes = origin.authorization.as_ref().map_or(0, HeaderValue::len);
        memory.admit(size_of::<Item>() + authorization_bytes + statements.json_bytes())?;
        memory.settle(0);
        let slot = self.items.reserve().await;
        let slot = slot.map_err(|_| Refusal::unavailable("queue closed"))?;
        // Holding the lock keeps the queue in sequence number order.
        let mut tail = self.tail.lock();
        if tail.is_closed {
            return Err(Refusal::shutting_down());
        }
        if let Some(start) = tail.start.take() {
            let (forwarder, account) = (Arc::clone(&service.forwarder), service.memory.clone());
            tokio::spawn(boxed(write_all(start, forwarder, account)));
        }
        tail.number += 1;
        slot.send(Item {
            number: tail.number,
            origin,
            statements,
            memory,
            is_stateful,
            failed,
        });
        Ok(tail.number)
    }
}

pub(super) async fn enqueue(service: &Service, mut call: Call) -> Result<Response<Body>, Refusal> {
    let timeout = call.parameters.timeout(DEFAULT_TIMEOUT)?;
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
    let mut statements = match read_statements(service, &mut call).await {
        // An empty request with `wait` waits for the earlier requests.
        Err(refusal) if wait && refusal.message == request::NO_STATEMENTS => Statements::default(),
        statements => statements?,
    };
    if statements.distinct_sql().any(sql::is_disallowed) {
        return Err(Refusal::bad_request(sql::DISALLOWED_PRAGMA));
    }
    if origin.transaction {
        remove_own_transaction(&mut statements);
    }
    origin.transaction &= needs_transaction(&statements);
    // Errors can only be reported before the request is acknowledged.
    let state = State::after(
        origin.foreign_keys,
        &statements,
        origin.options().wrapping(),
    )?;
    for sql_request in statements.iter() {
        let checked = sql_request.arguments().check(sql_request.sql);
        checked.map_err(|mismatch| Refusal::bad_request(mismatch.to_string()))?;
    }
    let is_stateful = state.is_stateful || origin.transaction;
    let results = statements.nonempty().count();
    let (failed, mut failure) = oneshot::channel();
    let pushed = service
        .queue
        .push(service, origin, statements, is_stateful, failed);
    let number = pushed.await?;
    if wait {
        let written = tokio::time::timeout(timeout, service.queue.reach(number)).await;
        written.map_err(|_| Refusal::new(StatusCode::REQUEST_TIMEOUT, "queue wait timeout"))?;
        // The queue also moves past writes that it has discarded.
        call.permit.check(Rights::WRITE).await?;
    }
    let failure = failure.try_recv().ok().filter(|_| wait);
    let body = body::produce(&service.memory, move |mut out| async move {
        match failure {
            None => out.push(r#"{"results":[]"#),
            Some(Failed::Whole(error)) => failure::respond(results, &error, true, &mut out).await?,
            Some(Failed::Results(json)) if json.len() <= CHUNK_BYTES => {
                let json = String::from_utf8_lossy(&json);
                write!(out, r#"{{"results":[{json}]"#);
            }
            Some(Failed::Results(json)) => {
                out.take(r#"{"results":["#.into()).await?;
                out.take(json).await?;
                out.push("]");
            }
        }
        write!(out, r#","sequence_number":{number}}}"#);
        Ok(out)
    });
    let mut response = reply(StatusCode::OK, reply::JSON, body.await?);
    foreign_keys::report(
        Some(state.leaves_foreign_keys_off()),
        response.headers_mut(),
    );
    Ok(response)
}

/// Whether a request needs a transaction around it to be atomic. Some clients always ask for one, and their single
/// statements can still share a batch.
fn needs_transaction(request: &Statements) -> bool {
    let all = || request.iter().flat_map(|it| statements(it.sql));
    let first = all().find(|text| !sql::is_pragma(text));
    // A script stops at its first error, so its own transaction is enough.
    let has_own = first.is_some_and(sql::is_begin)
        && request.iter().filter(|it| !sql::is_pragma(it.sql)).count() <= 1;
    // OR FAIL keeps a part of a statement.
    let may_keep = |text: &str| tokens(text).any(|token| token.is_keyword(text, "fail"));
    !has_own && (all().nth(1).is_some() || first.is_some_and(may_keep))
}

/// Removes a BEGIN and a COMMIT that enclose a request. They would commit the statements that follow an error.
fn remove_own_transaction(request: &mut Statements) {
    let numbered = || {
        request
            .iter()
            .enumerate()
            .filter(|(_, it)| !sql::is_pragma(it.sql))
    };
    let (Some((first, opening)), Some((last, closing))) = (numbered().next(), numbered().last())
    else {
        return;
    };
    let is = |it: SqlRequest<'_>, keyword| {
        sql::starts_with(it.sql, keyword) && statements(it.sql).nth(1).is_none()
    };
    if is(opening, "begin") && (is(closing, "commit") || is(closing, "end")) {
        request.remove(last);
        request.remove(first);
    }
}

/// Whether a request is a batch from another node's queue. Only those are forwarded with the right to write but not to read.
pub(super) fn is_forwarded_batch(call: &Call) -> bool {
    call.headers.contains_key(FORWARDED) && !call.rights.read
}

/// Writes batches until the queue is dropped.
async fn write_all(mut start: Start, forwarder: Arc<Forwarder>, account: Account) {
    let mut ahead = None;
    while let Some(first) = next(&mut ahead, &mut start.items).await {
        let (origin, mut statements) = (first.origin, first.statements);
        let mut memory = vec![first.memory];
        let mut waiters = vec![(statements.nonempty().count(), first.failed)];
        let mut last = first.number;
        let gathering = tokio::time::sleep(BATCH_DELAY);
        tokio::pin!(gathering);
        while statements.len() < BATCH_STATEMENTS && !first.is_stateful {
            let item = tokio::select! {
                item = start.items.recv() => item,
                () = &mut gathering => None,
            };
            match item {
                Some(item)
                    if item.origin == origin
                        && !item.is_stateful
                        && statements.bytes() + item.statements.bytes() < BATCH_BYTES =>
                {
                    waiters.push((item.statements.nonempty().count(), item.failed));
                    statements.append(item.statements);
                    memory.push(item.memory);
                    last = item.number;
                }
                other => {
                    ahead = other;
                    break;
                }
            }
        }
        let (mut may_have_run, mut memory_retries) = (false, 0..MEMORY_RETRIES);
        let written = loop {
            let refusal = match write_permitted(&forwarder, &origin, &statements, &account).await {
                Ok(written) => break written,
                Err(refusal) => refusal,
            };
            let reason = refusal.message.as_str();
            may_have_run |= refusal.is_lost() || reason.contains("leadership lost");
            let is_hopeless =
                refusal.code == ErrorCode::NOMEM.name() && memory_retries.next().is_none();
            if refusal.status != StatusCode::SERVICE_UNAVAILABLE
                || is_hopeless
                || start.items.is_closed()
            {
                log::error!(reason; "queued writes lost: cannot commit them");
                break Outcome::failed(refusal.message);
            }
            log::warn!(reason; "cannot commit queued writes; retrying");
            tokio::time::sleep(RETRY_DELAY).await;
        };
        written.report(may_have_run, waiters);
        drop((statements, memory, written));
        start.written.send_replace(last);
    }
}

async fn next(ahead: &mut Option<Item>, items: &mut mpsc::Receiver<Item>) -> Option<Item> {
    match ahead.take() {
        Some(item) => Some(item),
        None => items.recv().await,
    }
}

/// Writes a batch, unless its sender has lost write access since it was queued.
async fn write_permitted(
    forwarder: &Forwarder,
    origin: &Origin,
    statements: &Statements,
    account: &Account,
) -> Result<Outcome, Refusal> {
    origin.permit.check(Rights::WRITE).await?;
    let writing = pin!(write(forwarder, origin, statements, account));
    origin.permit.during(Rights::WRITE, writing).await
}

/// Writes a batch on the leader. Errors of individual statements do not fail it.
async fn write(
    forwarder: &Forwarder,
    origin: &Origin,
    statements: &Statements,
    account: &Account,
) -> Result<Outcome, Refusal> {
    if statements.iter().next().is_none() {
        return Ok(Outcome::default());
    }
    let node = &forwarder.node;
    let response = match node.leader(|leader| leader != Leader::Unknown).await {
        Leader::Here => write_here(&**node, origin, statements.clone(), account).await?,
        Leader::At(leader) => {
            let mut path = route::path(&origin.database, "/db/execute");
            if origin.transaction {
                path.push_str("?transaction");
            }
            let mut headers = HeaderMap::new();
            headers.extend(origin.authorization.clone().map(|it| (AUTHORIZATION, it)));
            origin.foreign_keys.add_to(&mut headers);
            let body = statements.to_json();
            forwarder
                .post(leader, &path, headers, &origin.permit, body.into())
                .await?
        }
        Leader::Unknown => return Err(Refusal::no_leader()),
    };
    let written = Outcome::receive(response, account).await?;
    let Some(error) = written.error else {
        return Ok(written);
    };
    // A transaction that would fail again must not block the queue.
    let permanent = [run::TRANSACTION_ENDED, "constraint failed", "too large"];
    let is_transient = || !permanent.iter().any(|text| error.contains(text));
    Err(match written.is_transient.unwrap_or_else(is_transient) {
        true if error.starts_with("out of memory") => {
            Refusal::unavailable(error).with_code(ErrorCode::NOMEM.name())
        }
        true => Refusal::unavailable(error),
        false => Refusal::bad_request(error),
    })
}

async fn write_here(
    node: &dyn DynNode,
    origin: &Origin,
    statements: Statements,
    account: &Account,
) -> Result<Body, Refusal> {
    let session = node.open_for(&origin.permit, &origin.database, ReadConsistency::Newest);
    let mut session = RetryGuard::new(session.await?, Attempt::default());
    let (options, mut count) = (origin.options(), ChangeCount::default());
    let body = body::produce(account, move |mut out| async move {
        run::answer(&mut session, &statements, &options, &mut count, &mut out).await?;
        out.push("}");
        Ok(out)
    });
    body.await
}
