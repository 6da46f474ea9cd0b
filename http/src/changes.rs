//! What changes in a database, as [server-sent events](https://html.spec.whatwg.org/multipage/server-sent-events.html).
//!
//! Each event has its position for its id. A browser's `EventSource` that has lost its connection says which it has seen last, and so
//! misses nothing, whichever node it comes to. A stream ends when its reader's access is revoked, and in any case after some minutes.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ferrolite_wire::ChangesFrom;
use ferrolite_wire::changes::Changes;
use ferrolite_wire::changes::json::Line;
use hyper::header::{CACHE_CONTROL, HeaderName, HeaderValue};
use hyper::{Method, Response, StatusCode};

use crate::access::Rights;
use crate::body::{self, Body, Output};
use crate::json;
use crate::node::{Chunks, Failure, Follower, Following, Node};
use crate::permit::Permit;
use crate::refusal::Refusal;
use crate::reply::reply;
use crate::service::{Call, Service};

const EVENTS: &str = "text/event-stream";
/// What a client has seen last that comes again.
const LAST: HeaderName = HeaderName::from_static("last-event-id");
/// Keeps proxies from gathering events.
const UNBUFFERED: HeaderName = HeaderName::from_static("x-accel-buffering");
/// How long a client that has lost its connection waits before it comes again.
const RETRY: &str = "retry: 500\n\n";
/// How long a stream lasts.
const LONGEST: Duration = Duration::from_secs(600);

pub(crate) async fn answer<N: Node>(
    service: &Service<N>,
    call: Call,
) -> Result<Response<Body>, Refusal> {
    if call.method != Method::GET {
        return Err(Refusal::new(StatusCode::METHOD_NOT_ALLOWED, ""));
    }
    let last = call.headers.get(LAST).and_then(|last| last.to_str().ok());
    let last = last.filter(|last| !last.is_empty());
    let names = |name: &str| -> Vec<String> {
        let lists = call.parameters.all(name);
        let names = lists.flat_map(|list| list.split(','));
        let names = names.filter(|name| !name.is_empty());
        names.map(str::to_owned).collect()
    };
    let following = Following {
        from: from(last.or(call.parameters.get("from")))?,
        until_now: call.parameters.has("until_now"),
        tables: names("tables"),
        columns: names("columns"),
        may_begin: call.rights.write,
    };
    let (node, database) = (Arc::clone(&service.node), call.database);
    let permit = call.permit;
    let body = body::written(move |out| async move {
        let mut events = Events {
            permit,
            out,
            text: RETRY.to_owned(),
        };
        let telling = node.changes(&database, following, &mut events);
        if let Ok(ended) = tokio::time::timeout(LONGEST, telling).await {
            ended?;
        }
        Ok(events.out)
    });
    let mut response = reply(StatusCode::OK, EVENTS, body.await?);
    let headers = response.headers_mut();
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
    headers.insert(UNBUFFERED, HeaderValue::from_static("no"));
    Ok(response)
}

/// Where the stream begins.
fn from(said: Option<&str>) -> Result<ChangesFrom, Refusal> {
    match said {
        None | Some("" | "now") => Ok(ChangesFrom::Now),
        Some("first") => Ok(ChangesFrom::First),
        Some(position) => position
            .parse()
            .map(ChangesFrom::After)
            .map_err(|error: ferrolite_wire::changes::NoPosition| Refusal::bad(error.to_string())),
    }
}

/// Whether only the leader may know where that is, or has to note that changes are to be kept.
pub(crate) fn begins(said: Option<&str>) -> bool {
    !matches!(from(said), Ok(ChangesFrom::After(_)))
}

struct Events {
    permit: Permit,
    out: Output,
    text: String,
}

impl Follower for Events {
    async fn take(&mut self, changes: &Changes) -> Result<(), Failure> {
        // These changes may have been committed after a revocation that has not ended the stream yet.
        self.permit.check(Rights::READ).await?;
        for (number, change) in &changes.changes {
            let line = Line {
                position: changes.position_of(*number),
                time: changes.time,
                user: changes.user.as_deref(),
                change,
            };
            let line_text = serde_json::to_string(&line);
            let line_text = line_text.map_err(|error| {
                Failure::new(ferrolite_wire::ErrorCode::INTERNAL, error.to_string())
            })?;
            json::number(
                &mut self.text,
                format_args!("id: {}\ndata: ", line.position),
            );
            self.text.push_str(&line_text);
            self.text.push_str("\n\n");
        }
        if changes.changes.is_empty() {
            // Without any data it is no event, and yet where to go on.
            json::number(
                &mut self.text,
                format_args!("id: {}\n\n", changes.position()),
            );
        }
        self.out
            .take(Bytes::from(std::mem::take(&mut self.text)))
            .await
    }
}
