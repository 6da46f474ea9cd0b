//! Writes that nobody waits for: they are numbered, gathered, and written by one task, in their order, until they are.
//!
//! A number is of this node, and rises from the time in nanoseconds at its start. What waits here is in memory alone: it is lost with
//! the node, as its clients have agreed to.

use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use http_body_util::BodyExt;
use hyper::header::{AUTHORIZATION, HeaderValue};
use hyper::{Response, StatusCode};
use tokio::sync::{mpsc, watch};

use super::foreign_keys;
use super::request::{self, Asked};
use super::run::{self, Wishes};
use super::state::{State, Wrapping};
use super::{PATIENCE, Sent, asked, sql};
use crate::access::Rights;
use crate::arguments::Arguments;
use crate::body::{self, Body};
use crate::forward::{FORWARDED, Forwarder};
use crate::node::{Leader, Node, Reads};
use crate::permit::Permit;
use crate::refusal::Refusal;
use crate::reply;
use crate::service::{Call, Service};

/// Statements that are written together.
const BATCH: usize = 128;
/// How long the first of them waits for others.
const GATHERING: Duration = Duration::from_millis(50);
/// Requests that may wait.
const WAITING: usize = 1024;
/// After a write that has failed.
const PAUSE: Duration = Duration::from_secs(1);

struct Item {
    number: u64,
    whose: Whose,
    asked: Sent,
    /// Its statements create session state, which must not reach those of other requests.
    is_stateful: bool,
}

/// What a batch has in common.
#[derive(PartialEq, Eq)]
struct Whose {
    database: String,
    /// For the leader, if it is another node.
    authorization: Option<HeaderValue>,
    permit: Permit,
}

/// See the [module](self).
pub(crate) struct Queue {
    items: mpsc::Sender<Item>,
    written: watch::Receiver<u64>,
    /// The last number that was given, and what the task begins with.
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
        let (items, waiting) = mpsc::channel(WAITING);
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

    /// The number up to which all is written.
    pub(crate) fn written(&self) -> u64 {
        *self.written.borrow()
    }

    /// Waits until all is written that was given a number.
    pub(crate) async fn settle(&self) {
        let (last, is_unused) = {
            let next = self.next.lock().unwrap_or_else(PoisonError::into_inner);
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
            log::warn!("queued writes are lost: what writes them has ended");
        }
    }

    async fn push<N: Node>(
        &self,
        service: &Service<N>,
        whose: Whose,
        asked: Sent,
        is_stateful: bool,
    ) -> Result<u64, Refusal> {
        let place = self.items.reserve().await;
        let place =
            place.map_err(|_| Refusal::new(StatusCode::SERVICE_UNAVAILABLE, "queue closed"))?;
        // Under the lock, so that they are written in the order of their numbers.
        let mut next = self.next.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(start) = next.1.take() {
            let (node, forwarder) = (Arc::clone(&service.node), Arc::clone(&service.forwarder));
            tokio::spawn(write_all(start, node, forwarder));
        }
        next.0 += 1;
        place.send(Item {
            number: next.0,
            whose,
            asked,
            is_stateful,
        });
        Ok(next.0)
    }
}

pub(super) async fn enqueue<N: Node>(
    service: &Service<N>,
    call: Call,
) -> Result<Response<Body>, Refusal> {
    let patience = call.parameters.duration("timeout")?.unwrap_or(PATIENCE);
    let wait = call.parameters.has("wait");
    if !call.parameters.has("noleader") {
        let known = service.node.leader(|leader| leader != Leader::Unknown);
        let known = tokio::time::timeout(patience, known).await;
        known.map_err(|_| Refusal::no_leader())?;
    }
    let whose = Whose {
        database: call.database.clone(),
        authorization: call.headers.get(AUTHORIZATION).cloned(),
        permit: call.permit.clone(),
    };
    let permit = call.permit.clone();
    let were_off = foreign_keys::are_off(&call.headers);
    let mut asked = match asked(service, call).await {
        // With nothing to write, it is waited for what was sent before.
        Err(refusal) if wait && refusal.message == request::NO_STATEMENTS => Sent::default(),
        asked => asked?,
    };
    if asked
        .statements
        .iter()
        .any(|asked| sql::is_disallowed(&asked.sql))
    {
        return Err(Refusal::bad(sql::DISALLOWED_PRAGMA));
    }
    // Errors can only be reported before the request is acknowledged.
    let state = State::after(were_off, &asked.statements, Wrapping::None)?;
    for Asked { sql, arguments } in &asked.statements {
        let checked = arguments.check(sql);
        checked.map_err(|mismatch| Refusal::bad(mismatch.to_string()))?;
    }
    if were_off {
        let sql = "PRAGMA foreign_keys = OFF".to_owned();
        let arguments = Arguments::default();
        asked.statements.insert(0, Asked { sql, arguments });
    }
    let pushed = service
        .queue
        .push(service, whose, asked, state.is_stateful || were_off);
    let number = pushed.await?;
    if wait {
        let written = tokio::time::timeout(patience, service.queue.reach(number)).await;
        written.map_err(|_| Refusal::new(StatusCode::REQUEST_TIMEOUT, "queue wait timeout"))?;
        // The queue also moves past writes that it has discarded.
        permit.check(Rights::WRITE).await?;
    }
    let mut response = reply::json(format!(r#"{{"results":[],"sequence_number":{number}}}"#));
    foreign_keys::report(
        Some(state.leaves_foreign_keys_off()),
        response.headers_mut(),
    );
    Ok(response)
}

/// Whether a request is a batch from another node's queue. Only those are forwarded with the right to write but not to read.
pub(super) fn is_forwarded_batch(call: &Call) -> bool {
    call.headers.contains_key(FORWARDED) && !call.rights.read
}

/// Writes what comes, until nothing can come any more.
async fn write_all<N: Node>(mut start: Start, node: Arc<N>, forwarder: Arc<Forwarder>) {
    let mut ahead = None;
    while let Some(first) = next(&mut ahead, &mut start.items).await {
        let (whose, mut statements) = (first.whose, first.asked.statements);
        let mut held = vec![first.asked.held];
        let mut last = first.number;
        let gathering = tokio::time::sleep(GATHERING);
        tokio::pin!(gathering);
        while statements.len() < BATCH && !first.is_stateful {
            let item = tokio::select! {
                item = start.items.recv() => item,
                () = &mut gathering => None,
            };
            match item {
                Some(item) if item.whose == whose && !item.is_stateful => {
                    statements.extend(item.asked.statements);
                    held.push(item.asked.held);
                    last = item.number;
                }
                other => {
                    ahead = other;
                    break;
                }
            }
        }
        while let Err(refusal) = write_permitted(&*node, &forwarder, &whose, &statements).await {
            let reason = refusal.message.as_str();
            if refusal.status != StatusCode::SERVICE_UNAVAILABLE || start.items.is_closed() {
                log::error!(reason; "queued writes are lost: they cannot be written");
                break;
            }
            log::warn!(reason; "queued writes wait: they could not be written");
            tokio::time::sleep(PAUSE).await;
        }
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

/// Writes a batch, unless its sender has lost the right to since it was queued.
async fn write_permitted<N: Node>(
    node: &N,
    forwarder: &Forwarder,
    whose: &Whose,
    statements: &[Asked],
) -> Result<(), Refusal> {
    whose.permit.check(Rights::WRITE).await?;
    let writing = pin!(write(node, forwarder, whose, statements));
    whose.permit.during(Rights::WRITE, writing).await
}

/// Writes a batch, wherever the leader is. What is wrong with single statements nobody is told.
async fn write<N: Node>(
    node: &N,
    forwarder: &Forwarder,
    whose: &Whose,
    statements: &[Asked],
) -> Result<(), Refusal> {
    if statements.is_empty() {
        return Ok(());
    }
    match node.leader(|leader| leader != Leader::Unknown).await {
        Leader::Here => write_here(node, whose, statements.to_vec()).await,
        Leader::At(leader) => {
            let path = format!("/{}/db/execute", encoded(&whose.database));
            let body = request::write(statements).into();
            let answer = forwarder
                .post(
                    node,
                    leader,
                    &path,
                    whose.authorization.as_ref(),
                    whose.permit.user().cloned(),
                    body,
                )
                .await?;
            let answer = serde_json::from_slice::<serde_json::Value>(&answer);
            let answer = answer.map_err(|error| Refusal::bad(error.to_string()))?;
            match answer.get("error").and_then(|error| error.as_str()) {
                Some(error) => Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, error)),
                None => Ok(()),
            }
        }
        Leader::Unknown => Err(Refusal::no_leader()),
    }
}

async fn write_here<N: Node>(
    node: &N,
    whose: &Whose,
    statements: Vec<Asked>,
) -> Result<(), Refusal> {
    let session = node.open_for(&whose.permit, &whose.database, Reads::Newest);
    let mut session = session.await?;
    let body = body::written(move |mut out| async move {
        run::perform(&mut session, &statements, &Wishes::QUEUED, &mut out).await?;
        Ok(out)
    });
    let mut body = body.await?;
    while let Some(frame) = body.frame().await {
        frame.map_err(|error| Refusal::new(StatusCode::SERVICE_UNAVAILABLE, error.to_string()))?;
    }
    Ok(())
}

/// A name as it stands in a path.
fn encoded(name: &str) -> String {
    let encode = |byte: u8| match byte {
        b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' | b'_' | b'.' => {
            char::from(byte).to_string()
        }
        other => format!("%{other:02X}"),
    };
    name.bytes().map(encode).collect()
}
