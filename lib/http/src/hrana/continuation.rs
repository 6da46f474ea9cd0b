//! A request that continues a transaction fails with status 200, and its client keeps the baton.
//!
//! After any other status, some clients forget their baton and send the transaction's remaining statements in autocommit mode. Only the
//! statuses for missing rights remain, which those statements would get too.

use std::time::Duration;

use bytes::Bytes;
use ferrolite_memory::Account;
use http_body_util::BodyExt;
use hyper::{HeaderMap, Response, StatusCode};

use super::baton::{self, Loss};
use super::error::{JSON, StreamError};
use super::model::Request;
use super::parse;
use crate::body::Body;
use crate::body::reply::reply;
use crate::body::upload::Upload;
use crate::headers::FORWARDED;
use crate::json::{self, Reader};
use crate::memory::Footprint;
use crate::refusal::Refusal;
use crate::route;

/// Clients send the baton first, within this many bytes.
const START_BYTES: usize = 64;
/// How long a refusal can wait for those.
const START_TIMEOUT: Duration = Duration::from_millis(250);

/// What is known of a request's body, if it comes from a client and can have a baton.
pub(crate) struct Continuation {
    body: Option<Bytes>,
    is_cursor: bool,
}

impl Continuation {
    pub(crate) fn new(route: &str, headers: &HeaderMap) -> Self {
        let is_cursor = route == "/v3/cursor";
        let applies =
            (is_cursor || route::ends_with_baton(route)) && !headers.contains_key(FORWARDED);
        Self {
            body: applies.then(Bytes::new),
            is_cursor,
        }
    }

    pub(crate) async fn peek(&mut self, upload: &mut Upload) {
        if let Some(body) = &mut self.body
            && let Ok(Ok(start)) =
                tokio::time::timeout(START_TIMEOUT, upload.peek(START_BYTES)).await
        {
            *body = Bytes::copy_from_slice(start.get(..START_BYTES).unwrap_or(start));
        }
    }

    pub(crate) fn keep(&mut self, whole: &Bytes) {
        self.body = self.body.take().map(|_| whole.clone());
    }

    /// Converts an error response if its request continues a transaction.
    pub(crate) async fn answer(
        self,
        response: Response<Body>,
        account: &Account,
    ) -> Response<Body> {
        let status = response.status();
        let Some((body, baton)) = self
            .body
            .as_ref()
            .and_then(|it| Some((it, transaction_baton(it)?)))
        else {
            return response;
        };
        if status.is_redirection()
            || matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)
        {
            return response;
        }
        let text = response
            .into_body()
            .collect()
            .await
            .map(|it| it.to_bytes())
            .unwrap_or_default();
        let error = StreamError::of_response(status, &text).unwrap_or_else(|| {
            let message = format!("{status}: whether the request took effect is unknown");
            Refusal::lost(message).into()
        });
        let mut failed = String::from(r#"{"type":"error","error":"#);
        error.write(&mut failed);
        failed.push('}');
        let head = format!(r#"{{"baton":"{baton}","base_url":null"#);
        if self.is_cursor {
            return reply(
                StatusCode::OK,
                "text/plain",
                Body::Whole(format!("{head}}}\n{failed}\n").into()),
            );
        }
        let mut out = head + r#","results":["#;
        let pipeline = Reader::parse(
            body,
            Footprint::of_request(account, body.len()),
            parse::pipeline,
        )
        .ok();
        let pipeline = pipeline.and_then(|(it, mut memory)| {
            memory
                .grow_if_spare(it.requests.len() * failed.len())
                .then_some(it)
        });
        match pipeline {
            Some(pipeline) => json::list(&mut out, &pipeline.requests, |out, request| {
                out.push_str(match request {
                    Request::GetAutocommit => r#"{"type":"ok","response":{"type":"get_autocommit","is_autocommit":false}}"#,
                    Request::StoreSql { .. } => r#"{"type":"ok","response":{"type":"store_sql"}}"#,
                    Request::CloseSql { .. } => r#"{"type":"ok","response":{"type":"close_sql"}}"#,
                    Request::Close => r#"{"type":"ok","response":{"type":"close"}}"#,
                    _ => &failed,
                });
            }),
            None => out.push_str(&failed),
        }
        reply(StatusCode::OK, JSON, Body::Whole((out + "]}").into()))
    }
}

/// Finds the baton without parsing, because the body may be invalid or incomplete. Quotes inside a string are escaped.
fn transaction_baton(body: &[u8]) -> Option<&str> {
    let mut pieces = body
        .split(|byte| *byte == b'"')
        .skip_while(|it| *it != b"baton");
    let is_field = pieces.nth(1)?.trim_ascii() == b":";
    let baton = std::str::from_utf8(pieces.next()?).ok()?;
    (is_field && baton::loss(baton) == Some(Loss::Transaction)).then_some(baton)
}
