//! Hrana, libSQL's protocol, over HTTP in versions 1, 2 and 3.
//!
//! [`model`] defines the request types, and [`parse`] reads them. A [`stream`] is a session that can span several requests. Between requests it
//! is kept in the [`stream_table`] under a [`baton`]. Responses are streamed. The baton for the next request comes
//! last, after the stream has been stored. The [WebSocket variant](crate::websocket) is a client of this one.

mod batch;
pub(crate) mod baton;
pub(crate) mod concurrency;
mod continuation;
pub(crate) mod error;
pub(crate) mod handshake;
mod lost_pragmas;
pub(crate) mod model;
pub(crate) mod parse;
mod result;
pub(crate) mod retraction;
mod retry;
mod stream;
mod stream_table;
mod validation;

use std::sync::Arc;

use ferrolite_memory::Purpose;
use hyper::{Method, Response, StatusCode};

pub(crate) use self::continuation::Continuation;
pub(crate) use self::error::refused;
pub(crate) use self::retry::only_reads;

use self::baton::Loss;
use self::error::JSON;
use self::lost_pragmas::{ForeignKeys, LostPragmas};
use self::model::{Request, Text};
use self::stream::Stream;
use self::stream_table::{Found, StreamTable};
use crate::access::Rights;
use crate::body::budget::Reservation;
use crate::body::reply::reply;
use crate::body::{self, Body};
use crate::call::{Call, Context};
use crate::execution::retry_guard::RetryGuard;
use crate::execution::sql::is_begin;
use crate::forward::tickets::UsedTickets;
use crate::json::{self, Reader};
use crate::memory::Footprint;
use crate::node::ReadConsistency;
use crate::refusal::Refusal;

/// The state that outlives a request.
pub(crate) struct Hrana {
    context: Arc<Context>,
    pub(crate) streams: Arc<StreamTable>,
    pub(crate) lost_pragmas: Arc<LostPragmas>,
    used_tickets: UsedTickets,
}

impl Hrana {
    pub(crate) fn new(context: Arc<Context>) -> Self {
        let limits = &context.limits;
        Self {
            streams: Arc::new(StreamTable::new(limits.stream, limits.streams)),
            lost_pragmas: Arc::default(),
            used_tickets: UsedTickets::default(),
            context,
        }
    }
}

/// Handles a Hrana request.
pub(crate) async fn answer(api: &Hrana, call: Call) -> Result<Response<Body>, Refusal> {
    let response = match (call.route, &call.method) {
        // Version probe.
        ("/v1" | "/v2" | "/v3", &Method::GET) => {
            Ok(reply(StatusCode::OK, JSON, Body::Whole("{}".into())))
        }
        ("/v1/execute", &Method::POST) => Box::pin(execute(api, call)).await,
        ("/v1/batch", &Method::POST) => Box::pin(run_batch(api, call)).await,
        ("/v2/pipeline" | "/v3/pipeline", &Method::POST) => pipeline(api, call).await,
        ("/v3/cursor", &Method::POST) => Box::pin(cursor(api, call)).await,
        _ => Err(Refusal::new(
            StatusCode::METHOD_NOT_ALLOWED,
            "method not allowed",
        )),
    };
    if api.lost_pragmas.has_unstored() {
        Box::pin(api.lost_pragmas.store(&*api.context.node)).await;
    }
    response
}

/// Reads and parses a request body. Also returns the reservations that cover the result.
///
/// This precedes the search for the stream, so a refused request leaves its stream and baton as they were.
async fn read<T: Send + 'static>(
    api: &Hrana,
    call: &mut Call,
    read: fn(&mut Reader<'_>) -> Result<T, json::Error>,
) -> Result<(T, (Footprint, Arc<Reservation>)), Refusal> {
    let body = api.context.read_body(call.upload.take()).await?;
    let memory = Footprint::of_request(&api.context.memory, body.bytes.len());
    let bytes = body.bytes;
    let parsed = json::parse_aside(bytes.len(), move || Reader::parse(&bytes, memory, read));
    let (read, memory) = parsed.await?.map_err(|error| match error {
        json::Error::Memory(refusal) => refusal,
        error => Refusal::bad_request(format!("invalid request: {error}")),
    })?;
    Ok((read, (memory, body.held)))
}

/// Whether a request reads this node's copy, in a stream that ends with it.
fn is_local(call: &Call) -> bool {
    call.route == "/v3/cursor" && call.parameters.has("noleader")
}

/// Returns the stream that a baton identifies, or a new one. `first` is the first statement to run.
async fn resume(
    api: &Hrana,
    call: &Call,
    baton: Option<&str>,
    first: Option<&Text>,
) -> Result<Stream, Refusal> {
    let (database, permit, attempt) = (&call.database, &call.permit, call.attempt.clone());
    let found = baton.map(|baton| api.streams.take(baton, database, permit));
    let lost = match found.transpose()? {
        Some(Found::Waiting(mut stream)) => {
            stream.extent = permit.rights().access_level();
            stream.session.inner.renew(permit);
            stream.session.begin_request(attempt);
            stream.foreign_keys.begin_request(&call.headers);
            stream.may_have_committed = false;
            stream.commit_error = None;
            stream.continues_transaction = stream.session.in_transaction();
            return Ok(*stream);
        }
        Some(Found::Gone(loss)) => loss,
        None => Loss::Nothing,
    };
    let first = first.and_then(|text| text.sql.as_deref());
    let is_replay = attempt.is_replay();
    let is_known = match lost {
        _ if is_replay => true,
        Loss::Nothing | Loss::Counts => true,
        // Lost settings are reported once. A retry with the same baton gets a new stream.
        Loss::Settings => baton.is_some_and(|baton| api.streams.mark_notified(baton)),
        // Statements meant for the lost transaction must not run outside it. Only a rollback or the next BEGIN is accepted.
        Loss::Transaction => first.is_some_and(|it| baton::rolls_back(it) || is_begin(it)),
    };
    if !is_known {
        let message = "The stream has expired due to inactivity, a leader change, a failure of the SQL engine, a permission change or an operator's rollback; its transaction and settings are lost";
        return Err(Refusal::bad_request(message).with_code("STREAM_EXPIRED"));
    }
    api.streams.check_capacity()?;
    let reads = match is_local(call) {
        true => ReadConsistency::Any,
        false => ReadConsistency::Newest,
    };
    let opened = api.context.node.open_for(permit, database, reads);
    let mut session = RetryGuard::new(opened.await?, attempt);
    session.replays_transaction = is_replay && lost == Loss::Transaction;
    if lost == Loss::Transaction && !is_replay && first.is_some_and(baton::rolls_back) {
        session.control("BEGIN").await?;
    }
    let mut foreign_keys = ForeignKeys::new(&api.lost_pragmas, &*api.context.node, call).await?;
    foreign_keys.begin_request(&call.headers);
    let mut stream = Stream::new(database.clone(), session, foreign_keys, &api.context.memory);
    stream.extent = permit.rights().access_level();
    if is_replay
        && baton.is_some_and(|it| lost == Loss::Settings || it.starts_with(baton::HAS_SETTINGS))
    {
        stream.left = Loss::Settings;
    }
    stream.has_lost_counts = lost != Loss::Nothing;
    Ok(stream)
}

async fn pipeline(api: &Hrana, mut call: Call) -> Result<Response<Body>, Refusal> {
    let (pipeline, held) = read(api, &mut call, parse::pipeline).await?;
    // Storing SQL cannot be refused later, because the steps that use it have been validated by then.
    let mut stored = Footprint::new(&api.context.memory, Purpose::Prepared);
    stored.grow(validation::stored_bytes(&pipeline.requests))?;
    let mut stream = resume(api, &call, pipeline.baton.as_deref(), pipeline.first()).await?;
    stream.validator().pipeline(&pipeline.requests)?;
    stream.has_durations = call.route == "/v3/pipeline";
    let statements = pipeline.requests.iter().flat_map(Request::statements);
    stream.set_options(&call.headers, statements);
    let streams = Arc::clone(&api.streams);
    let body = body::produce(&api.context.memory, move |mut out| async move {
        out.push(r#"{"results":["#);
        let (mut is_open, mut has_asked_state, mut is_lost) = (true, false, false);
        for (nth, request) in pipeline.requests.into_iter().enumerate() {
            out.separate(nth);
            is_open = !matches!(request, Request::Close);
            // libSQL's Rust and Python clients close the stream with each commit, and would send the next statements in
            // autocommit mode while they report a transaction. They keep the baton only if `close` fails.
            if !is_open
                && has_asked_state
                && let Some(error) = &stream.commit_error
            {
                out.push(r#"{"type":"error","error":"#);
                error.write(out.text());
                out.push("}");
                is_lost = true;
                continue;
            }
            has_asked_state = matches!(request, Request::GetAutocommit);
            let answered = stream.answer(request, &mut out).await;
            answered.map_err(|refusal| stream.abort(refusal))?;
            let kept = out.hold().await;
            kept.map_err(|failure| stream.abort(failure.into()))?;
        }
        drop((held, stored));
        out.push(r#"],"baton":"#);
        if is_open {
            let baton = stream
                .baton(stream.loss())
                .map_err(|refusal| stream.abort(refusal))?;
            json::text(out.text(), &baton);
            streams.keep(baton, stream, call.permit, call.delivery);
        } else {
            // Dropped before the client sees the response, so that the write lock is already free.
            let baton = is_lost.then(|| stream.baton(Loss::Transaction));
            let baton = baton.transpose().map_err(|refusal| stream.abort(refusal))?;
            drop(stream);
            match baton {
                Some(baton) => json::text(out.text(), &baton),
                None => out.push("null"),
            }
        }
        out.push(r#","base_url":null}"#);
        Ok(out)
    });
    Ok(reply(StatusCode::OK, JSON, body.await?))
}

async fn cursor(api: &Hrana, mut call: Call) -> Result<Response<Body>, Refusal> {
    let (cursor, held) = read(api, &mut call, parse::cursor).await?;
    let closes = is_local(&call) || call.parameters.has("close");
    let has_infinity = call.parameters.has("infinity");
    if is_local(&call) {
        if cursor.baton.is_some() {
            return Err(Refusal::bad_request("noleader cannot continue a stream"));
        }
        call.permit = call.permit.with_rights(Rights::READ);
    }
    if let Some(ticket) = call.parameters.get("ticket") {
        call.attempt.ticket = Some(api.used_tickets.admit(ticket)?);
    }
    let first = cursor.batch.first();
    let mut stream = resume(api, &call, cursor.baton.as_deref(), first).await?;
    stream.validator().batch(&cursor.batch)?;
    let statements = cursor.batch.texts().filter_map(|text| text.sql.as_deref());
    stream.set_options(&call.headers, statements);
    let streams = Arc::clone(&api.streams);
    // A cursor sends the baton first, so the loss has to be predicted unless the response is short.
    let mut baton = stream.baton(stream.loss_after(&cursor.batch))?;
    let body = body::produce(&api.context.memory, move |mut out| async move {
        match closes {
            true => writeln!(out, r#"{{"baton":null,"base_url":null}}"#),
            false => writeln!(out, r#"{{"baton":"{baton}","base_url":null}}"#),
        }
        let written = batch::write_lines(&mut stream, &cursor.batch, has_infinity, &mut out).await;
        written.map_err(|refusal| stream.abort(refusal))?;
        drop(held);
        if closes {
            return Ok(out);
        }
        if out.position() == out.text().len()
            && let Some(at) = out.text().find(&baton)
            && let Ok(exact) = stream.baton(stream.loss())
        {
            out.text().replace_range(at..at + baton.len(), &exact);
            baton = exact;
        }
        // The last lines are sent after this, so a client that has read them finds the stream.
        streams.keep(baton, stream, call.permit, call.delivery);
        Ok(out)
    });
    Ok(reply(StatusCode::OK, "text/plain", body.await?))
}

/// Version 1 responds with one result, and has no streams.
async fn execute(api: &Hrana, mut call: Call) -> Result<Response<Body>, Refusal> {
    let (stmt, held) = read(api, &mut call, parse::single).await?;
    let mut stream = resume(api, &call, None, None).await?;
    let body = body::produce(&api.context.memory, move |mut out| async move {
        out.push(r#"{"result":"#);
        stream.execute(&stmt, &mut out).await?;
        drop(held);
        out.push("}");
        Ok(out)
    });
    Ok(reply(StatusCode::OK, JSON, body.await?))
}

async fn run_batch(api: &Hrana, mut call: Call) -> Result<Response<Body>, Refusal> {
    let (cursor, held) = read(api, &mut call, parse::cursor).await?;
    let mut stream = resume(api, &call, None, None).await?;
    stream.validator().batch(&cursor.batch)?;
    let body = body::produce(&api.context.memory, move |mut out| async move {
        out.push(r#"{"result":"#);
        let written = batch::write(&mut stream, &cursor.batch, &mut out).await;
        written.map_err(|error| stream.abort(error.into()))?;
        drop(held);
        out.push("}");
        Ok(out)
    });
    Ok(reply(StatusCode::OK, JSON, body.await?))
}
