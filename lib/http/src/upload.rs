//! Request bodies, streamed or buffered.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::StatusCode;
use hyper::body::{Body, Incoming};
use tokio::time::Instant;

use crate::body_budget::{BodyBudget, Reservation};
use crate::limits::PACE_BYTES;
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
    pub(crate) bytes: Bytes,
    /// Must be kept as long as any data from the body is in memory.
    pub(crate) held: Arc<Reservation>,
}

impl Upload {
    pub(crate) fn new(body: Incoming, timeout: Duration) -> Self {
        Self::of(Source::Streaming(body), timeout)
    }

    /// Wraps a body that is already buffered.
    pub(crate) fn whole(body: BufferedBody) -> Self {
        Self::of(Source::Whole(Some(body)), Duration::ZERO)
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
        while self.head.len() < beginning.len() {
            match self.receive().await? {
                Some(chunk) => self.head.extend_from_slice(&chunk),
                None => break,
            }
        }
        Ok(self.head.starts_with(beginning))
    }

    /// Buffers the whole body.
    pub(crate) async fn read_to_end(
        mut self,
        budget: &BodyBudget,
    ) -> Result<BufferedBody, Refusal> {
        let announced = match &mut self.body {
            Source::Streaming(body) => body.size_hint().lower(),
            Source::Whole(body) => {
                let taken = || Refusal::bad_request("request body was already read");
                return body.take().ok_or_else(taken);
            }
        };
        // Memory is reserved only for received bytes, because announcing a length costs the client nothing.
        let mut held = budget.reserve(announced)?;
        let mut bytes = Vec::new();
        while let Some(chunk) = self.next().await? {
            held.grow_to(bytes.len() + chunk.len())?;
            bytes.extend_from_slice(&chunk);
        }
        Ok(BufferedBody {
            bytes: bytes.into(),
            held: Arc::new(held),
        })
    }
}
