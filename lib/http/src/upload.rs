//! Bodies on their way in.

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

/// A body, as it comes.
pub struct Upload {
    body: Source,
    timeout: Duration,
    deadline: Instant,
    /// How much has come since the deadline was set.
    since: usize,
    /// What was looked at already.
    head: BytesMut,
}

enum Source {
    Streaming(Incoming),
    /// Nothing once it was taken.
    Whole(Option<BufferedBody>),
}

/// A body that is there as a whole.
#[derive(Debug, Clone)]
pub(crate) struct BufferedBody {
    pub(crate) bytes: Bytes,
    /// Held as long as anything of the body is there.
    pub(crate) held: Arc<Reservation>,
}

impl Upload {
    pub(crate) fn new(body: Incoming, timeout: Duration) -> Self {
        Self::of(Source::Streaming(body), timeout)
    }

    /// One that is there already.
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

    /// The next part; nothing after the last.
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
                Refusal::new(StatusCode::REQUEST_TIMEOUT, "the body comes too slowly")
            })?;
            let Some(frame) = frame else {
                return Ok(None);
            };
            let frame =
                frame.map_err(|error| Refusal::bad_request(format!("broken body: {error}")))?;
            // Trailers say nothing here.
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

    /// Reads all of it.
    pub(crate) async fn read_to_end(
        mut self,
        budget: &BodyBudget,
    ) -> Result<BufferedBody, Refusal> {
        let announced = match &mut self.body {
            Source::Streaming(body) => body.size_hint().lower(),
            Source::Whole(body) => {
                let taken = || Refusal::bad_request("the body was read before");
                return body.take().ok_or_else(taken);
            }
        };
        // Room is taken for what has come: to announce a body costs its client nothing.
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
