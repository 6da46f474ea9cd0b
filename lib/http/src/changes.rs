//! The change feed as [server-sent events](https://html.spec.whatwg.org/multipage/server-sent-events.html).
//!
//! The ID of an event is its position. A browser's `EventSource` sends the last ID when it reconnects, so it misses no
//! change, whichever node it reaches. A stream ends when the reader's access is revoked, and at the latest after
//! [`MAX_DURATION`].

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrolite_wire::ChangesFrom;
use ferrolite_wire::changes::json::Line;
use ferrolite_wire::changes::{Changes, FullPosition, History};
use hyper::header::{CACHE_CONTROL, HeaderName, HeaderValue};
use hyper::{Method, Response, StatusCode};

use crate::access::Rights;
use crate::body::{self, Body, Output};
use crate::json;
use crate::node::{ChangeSink, Chunks, Failure, Node, Subscription};
use crate::permit::Permit;
use crate::refusal::Refusal;
use crate::reply::reply;
use crate::service::{Call, Service};

const EVENTS: &str = "text/event-stream";
/// The ID of the last event that a reconnecting client has received.
const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");
/// Stops proxies from buffering events.
const UNBUFFERED: HeaderName = HeaderName::from_static("x-accel-buffering");
/// Sets the client's reconnection delay, in milliseconds.
const RETRY: &str = "retry: 500\n\n";
/// Maximum duration of a stream.
const MAX_DURATION: Duration = Duration::from_secs(600);

pub(crate) async fn answer<N: Node>(
    service: &Service<N>,
    call: Call,
) -> Result<Response<Body>, Refusal> {
    if call.method != Method::GET {
        return Err(Refusal::new(StatusCode::METHOD_NOT_ALLOWED, ""));
    }
    let last = call.headers.get(LAST_EVENT_ID);
    let last = last.map(|last| String::from_utf8_lossy(last.as_bytes()));
    let last = last.as_deref().filter(|last| !last.is_empty());
    let (from, history) = from(last.or(call.parameters.get("from")))?;
    let names = |name: &str| -> Vec<String> {
        let lists = call.parameters.all(name);
        let names = lists.flat_map(|list| list.split(','));
        let names = names.filter(|name| !name.is_empty());
        names.map(str::to_owned).collect()
    };
    let subscription = Subscription {
        from,
        until_now: call.parameters.has("until_now"),
        tables: names("tables"),
        columns: names("columns"),
        may_begin: call.rights.write,
    };
    let (node, database) = (Arc::clone(&service.node), call.database);
    let permit = call.permit;
    let body = body::produce(move |out| async move {
        let mut events = Events {
            permit,
            out,
            text: RETRY.to_owned(),
            history,
        };
        let until_now = subscription.until_now;
        let streaming = node.changes(&database, subscription, &mut events);
        match tokio::time::timeout(MAX_DURATION, streaming).await {
            Ok(ended) => ended?,
            // A regular end would claim that the client has all changes.
            Err(_) if until_now => {
                let message = "the stream timed out before its end; resume from the last event id";
                return Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, message));
            }
            Err(_) => {}
        }
        Ok(events.out)
    });
    let mut response = reply(StatusCode::OK, EVENTS, body.await?);
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(UNBUFFERED, HeaderValue::from_static("no"));
    Ok(response)
}

/// Parses the start position and its history.
fn from(text: Option<&str>) -> Result<(ChangesFrom, Option<History>), Refusal> {
    match text {
        None | Some("" | "now") => Ok((ChangesFrom::Now, None)),
        Some("first") => Ok((ChangesFrom::First, None)),
        Some(position) => match position.parse::<FullPosition>() {
            Ok(full) => Ok((ChangesFrom::After(full.position), full.history)),
            Err(error) => Err(Refusal::bad_request(error.to_string())),
        },
    }
}

/// Whether the request needs the leader, to resolve the start position or to enable change capture.
pub(crate) fn needs_leader(position: Option<&str>) -> bool {
    !matches!(from(position), Ok((ChangesFrom::After(_), _)))
}

struct Events {
    permit: Permit,
    out: Output,
    text: String,
    /// At first the history of the requested position, then that of the next changes.
    history: Option<History>,
}

impl ChangeSink for Events {
    fn history(&self) -> Option<History> {
        self.history
    }

    fn set_history(&mut self, history: Option<History>) {
        self.history = history;
    }

    async fn take(&mut self, changes: &Changes) -> Result<(), Failure> {
        // These changes may have been committed after a revocation that has not ended the stream yet.
        self.permit.check(Rights::READ).await?;
        let history = self.history;
        let id = |position| FullPosition { position, history };
        for (number, change) in &changes.changes {
            let line = Line {
                position: changes.position_of(*number),
                time: changes.time,
                user: changes.user.as_deref(),
                change,
            };
            let line_text = serde_json::to_string(&line.with_history(history));
            let line_text = line_text.map_err(|error| {
                Failure::new(ferrolite_wire::ErrorCode::INTERNAL, error.to_string())
            })?;
            json::number(
                &mut self.text,
                format_args!("id: {}\ndata: ", id(line.position)),
            );
            self.text.push_str(&line_text);
            self.text.push_str("\n\n");
        }
        if changes.changes.is_empty() {
            // An ID without data dispatches no event, but updates the position from which the client resumes.
            json::number(
                &mut self.text,
                format_args!("id: {}\n\n", id(changes.position())),
            );
        }
        self.out
            .take(Bytes::from(std::mem::take(&mut self.text)))
            .await
    }
}
