//! Request bodies, streamed or buffered.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ferrolite_memory::{Account, Turn};
use http_body_util::BodyExt;
use hyper::StatusCode;
use hyper::body::{Body, Incoming};
use tokio::time::Instant;

use crate::body::budget::{BodyBudget, Reservation};
use crate::limits::PACE_BYTES;
use crate::memory::{Buffer, Footprint};
use crate::refusal::Refusal;

/// A request body that is read incrementally.
pub struct Upload {
    body: Source,
    timeout: Duration,
    deadline: Instant,
    /// Bytes received since the deadline was set.
    since: usize,
    /// Bytes that were peeked at and not yet consumed.
    head: BytesMut,
}

enum Source {
    Streaming(Incoming),
    /// `None` once the body has been consumed.
    Whole(Option<BufferedBody>),
}

/// A fully buffered request body.
#[derive(Debug, Clone)]
pub(crate) struct BufferedBody {
    /// Charged to the node's account for as long as a part of them is in use.
    pub(crate) bytes: Bytes,
    /// Must be kept as long as any data from the body is in memory.
    pub(crate) held: Arc<Reservation>,
}

/// Whether a body continues a Hrana stream. It does not queue, because the queued requests may be waiting for its transaction.
fn has_baton(body: &[u8]) -> bool {
    let mut bytes = body.iter().filter(|it| !it.is_ascii_whitespace());
    br#"{"baton":""#.iter().all(|it| bytes.next() == Some(it))
}

impl Upload {
    pub(crate) fn new(body: Incoming, timeout: Duration) -> Self {
        Self::of(Source::Streaming(body), timeout)
    }

    /// Wraps a body that is already buffered.
    pub(crate) fn whole(body: BufferedBody) -> Self {
        Self::of(Source::Whole(Some(body)), Duration::ZERO)
    }

    /// Takes the body, and leaves one that has been consumed.
    pub(crate) fn take(&mut self) -> Self {
        std::mem::replace(self, Self::of(Source::Whole(None), Duration::ZERO))
    }

    fn of(body: Source, timeout: Duration) -> Self {
        Self {
            body,
            timeout,
            deadline: Instant::now() + timeout,
            since: 0,
            head: BytesMut::new(),
        }
    }

    /// Returns the next chunk, or `None` at the end of the body.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Refusal> {
        if !self.head.is_empty() {
            return Ok(Some(self.head.split().freeze()));
        }
        self.receive().await
    }

    async fn receive(&mut self) -> Result<Option<Bytes>, Refusal> {
        loop {
            let body = match &mut self.body {
                Source::Streaming(body) => body,
                Source::Whole(body) => return Ok(body.take().map(|body| body.bytes)),
            };
            let frame = tokio::time::timeout_at(self.deadline, body.frame()).await;
            let frame = frame.map_err(|_| {
                Refusal::new(
                    StatusCode::REQUEST_TIMEOUT,
                    "timed out reading the request body",
                )
            })?;
            let Some(frame) = frame else {
                return Ok(None);
            };
            let frame = frame.map_err(|error| {
                Refusal::bad_request(format!("cannot read the request body: {error}"))
            })?;
            // Trailers are ignored.
            let Ok(chunk) = frame.into_data() else {
                continue;
            };
            self.since += chunk.len();
            if self.since >= PACE_BYTES {
                self.since = 0;
                self.deadline = Instant::now() + self.timeout;
            }
            return Ok(Some(chunk));
        }
    }

    /// Whether the body begins with these bytes.
    pub(crate) async fn begins_with(&mut self, beginning: &[u8]) -> Result<bool, Refusal> {
        Ok(self.peek(beginning.len()).await?.starts_with(beginning))
    }

    /// Returns at least this many bytes unless the body is shorter, without consuming them.
    pub(crate) async fn peek(&mut self, bytes: usize) -> Result<&[u8], Refusal> {
        while self.head.len() < bytes
            && matches!(self.body, Source::Streaming(_))
            && let Some(chunk) = self.receive().await?
        {
            self.head.extend_from_slice(&chunk);
        }
        Ok(match &self.body {
            Source::Whole(Some(body)) => &body.bytes,
            _ => &self.head,
        })
    }

    /// Buffers the whole body.
    pub(crate) async fn read_to_end(
        mut self,
        budget: &BodyBudget,
        account: &Account,
    ) -> Result<BufferedBody, Refusal> {
        let announced = match &mut self.body {
            Source::Streaming(body) => body.size_hint().lower() + self.head.len() as u64,
            Source::Whole(body) => {
                let taken = || Refusal::bad_request("request body was already read");
                return body.take().ok_or_else(taken);
            }
        };
        let mut held = budget.reserve(announced)?;
        let announced = usize::try_from(announced).unwrap_or_default();
        let mut buffer = Buffer::new(Footprint::of_request(account, 0));
        let mut may_wait = false;
        while let Some(chunk) = self.next().await? {
            let received = buffer.data.len() + chunk.len();
            if held.turn.is_none() {
                held.turn = Turn::take(account, announced.max(received) as u64);
                let start = if buffer.data.is_empty() {
                    &*chunk
                } else {
                    &buffer.data
                };
                may_wait = held.turn.is_some() && !has_baton(start);
            }
            // A statement may take the memory while the body arrives.
            let is_early = |turn: &Turn| !turn.is_due(std::time::Instant::now());
            while may_wait && held.turn.as_ref().is_some_and(is_early) {
                Box::pin(tokio::time::sleep(Turn::POLL_INTERVAL)).await;
                self.deadline = Instant::now() + self.timeout;
            }
            held.grow_to(received)?;
            // Announcing a length costs the client nothing, so it counts only once a quarter has arrived.
            let expected = if received >= announced / 4 {
                announced
            } else {
                0
            };
            if let Err(refusal) = buffer
                .reserve(expected)
                .and_then(|()| buffer.extend(&chunk))
            {
                drop((buffer, held));
                self.discard(budget.max_body_bytes).await;
                return Err(refusal);
            }
        }
        (buffer.memory).release(buffer.data.capacity() - buffer.data.len());
        buffer.data.shrink_to_fit();
        Ok(BufferedBody {
            bytes: buffer.freeze(),
            held: Arc::new(held),
        })
    }

    /// Discards up to `max_bytes` of a refused body. Many clients read the response only after they have sent everything.
    pub(crate) async fn discard(&mut self, mut max_bytes: usize) {
        while let Ok(Some(chunk)) = self.next().await
            && let Some(left) = max_bytes.checked_sub(chunk.len())
        {
            max_bytes = left;
        }
    }
}
