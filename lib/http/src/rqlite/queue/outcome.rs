//! The leader's response to a batch of queued writes, and each request's part of it.
//!
//! The batch has run, so reading the response must not fail for lack of memory. Results that do not fit are discarded.

use std::ops::Range;

use bytes::Bytes;
use ferrolite_memory::{Account, Purpose};
use ferrolite_wire::{ENGINE_RESTARTED, ErrorCode};
use http_body_util::BodyExt;
use hyper::{Response, StatusCode};
use tokio::sync::oneshot;

use crate::access::unauthorized;
use crate::body::Body;
use crate::headers::UNDONE;
use crate::json::{Error, Reader};
use crate::memory::{Buffer, Footprint};
use crate::refusal::Refusal;

/// Precedes every error. It cannot occur in a string, where quotes are escaped.
const ERROR_KEY: &[u8] = br#""error":"#;
/// This much of the end of a response is always kept. It covers the error of the whole batch.
const END_BYTES: usize = 512 << 10;

/// The response of a request that has failed.
pub(super) enum Failed {
    /// The results of its statements, separated by commas.
    Results(Bytes),
    /// The error of all of its statements.
    Whole(String),
}

/// A request of a batch: its number of results, and the client that may wait for its failure.
pub(super) type Waiter = (usize, oneshot::Sender<Failed>);

/// See the [module](self).
#[derive(Default)]
pub(crate) struct Outcome {
    /// The response, unless it was too large.
    json: Option<Bytes>,
    /// A statement or the whole batch has failed.
    has_error: bool,
    /// The error of the whole batch.
    pub(super) error: Option<String>,
    /// Whether that error can pass.
    is_transient: bool,
}

impl Outcome {
    pub(super) fn failed(error: String) -> Self {
        Self {
            error: Some(error),
            ..Self::default()
        }
    }

    /// Reads a response. An error that can pass is a refusal with status 503, which is [lost](Refusal::is_lost) if the batch may have committed.
    pub(crate) async fn receive(
        response: Response<Body>,
        account: &Account,
    ) -> Result<Self, Refusal> {
        let (head, body) = response.into_parts();
        if head.headers.contains_key(UNDONE) {
            return Err(Refusal::no_leader());
        }
        if head.status == StatusCode::UNAUTHORIZED {
            return Err(unauthorized());
        }
        let refusal = if head.status.is_success() {
            match Self::read(body, account).await? {
                Self {
                    error: Some(error),
                    is_transient: true,
                    ..
                } => Refusal::unavailable(error),
                outcome => return Ok(outcome),
            }
        } else {
            let text = body.collect().await;
            let text = text.map_err(|error| Refusal::lost(error.to_string()))?;
            Refusal::new(head.status, String::from_utf8_lossy(&text.to_bytes()))
        };
        let begins = |text| refusal.message.starts_with(text);
        Err(if begins("leadership lost") || begins(ENGINE_RESTARTED) {
            Refusal::lost(refusal.message)
        } else if begins("out of memory") {
            refusal.with_code(ErrorCode::NOMEM.name())
        } else {
            refusal
        })
    }

    async fn read(mut body: Body, account: &Account) -> Result<Self, Refusal> {
        let mut whole = Some(Buffer::new(Footprint::new(account, Purpose::Responses)));
        let (mut outcome, mut end) = (Self::default(), Vec::new());
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| Refusal::lost(error.to_string()))?;
            let chunk = frame.into_data().unwrap_or_default();
            end.drain(..end.len().saturating_sub(END_BYTES));
            let searched = end.len().saturating_sub(ERROR_KEY.len());
            end.extend_from_slice(&chunk);
            let mut words = end.windows(ERROR_KEY.len()).skip(searched);
            outcome.has_error = outcome.has_error || words.any(|word| word == ERROR_KEY);
            whole = whole.and_then(|mut buffer| {
                let is_spare = buffer.data.len() as u64 <= account.limit_bytes() / 16;
                (is_spare && buffer.extend(&chunk).is_ok()).then_some(buffer)
            });
        }
        outcome.json = whole.map(Buffer::freeze);
        if !end.ends_with(b"]}") {
            let read = outcome.read_error(&String::from_utf8_lossy(&end));
            read.map_err(|error| Refusal::bad_request(format!("invalid response: {error}")))?;
        }
        Ok(outcome)
    }

    /// Reads the fields that follow the results.
    fn read_error(&mut self, end: &str) -> Result<(), Error> {
        let fields = end.rsplit_once(r#"],"error":"#);
        let (_, fields) = fields.ok_or(Error::Missing("error"))?;
        let object = format!(r#"{{"error":{fields}"#);
        Reader::new(object.as_bytes(), Footprint::default())?.fields(|reader, field| match field {
            "error" => reader.string().map(|it| self.error = Some(it)),
            "transient" => reader.boolean().map(|it| self.is_transient = it),
            _ => reader.skip(),
        })
    }

    /// Tells the clients whose requests have failed.
    pub(super) fn report(&self, waiters: Vec<Waiter>) {
        if !self.has_error && self.error.is_none() {
            return;
        }
        let waiters: Vec<_> = waiters.into_iter().filter(|it| it.0 > 0).collect();
        let parts = self.json.as_ref().and_then(|it| split(it, &waiters).ok());
        for (nth, (_, client)) in waiters.into_iter().enumerate() {
            let part = parts.as_ref().and_then(|parts| parts.get(nth));
            let failed = match (&self.error, self.json.as_ref().zip(part)) {
                _ if client.is_closed() => continue,
                (Some(error), _) => Failed::Whole(error.clone()),
                (None, Some((_, (_, false)))) => continue,
                (None, Some((json, (range, _)))) => Failed::Results(json.slice(range.clone())),
                (None, None) => Failed::Whole(
                    "a queued statement has failed, and the results were too large to keep: whether the request took effect is unknown".to_owned(),
                ),
            };
            // The client may have stopped waiting.
            let _ = client.send(failed);
        }
    }
}

/// The results of one request in the response, and whether one is an error.
type Part = (Range<usize>, bool);

fn split(json: &[u8], waiters: &[Waiter]) -> Result<Vec<Part>, Error> {
    let mut parts: Vec<Part> = Vec::new();
    let (mut counts, mut left) = (waiters.iter().map(|waiter| waiter.0), 0);
    Reader::new(json, Footprint::default())?.find("results", |reader| {
        reader.array(|reader| {
            if left == 0 {
                left = counts.next().unwrap_or(usize::MAX);
                parts.push((reader.position()..0, false));
            }
            left -= 1;
            let (range, has_error) = parts.last_mut().ok_or(Error::Missing("results"))?;
            reader.fields(|reader, field| {
                *has_error |= field == "error";
                reader.skip()
            })?;
            range.end = reader.position();
            Ok(())
        })
    })?;
    // A transaction has no results after its first error.
    parts.resize(parts.len().max(waiters.len()), (0..0, false));
    Ok(parts)
}
