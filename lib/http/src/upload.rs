//! Bodies on their way in.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::StatusCode;
use hyper::body::{Body, Incoming};
use tokio::time::Instant;

use crate::limits::PACE_BYTES;
use crate::refusal::Refusal;
use crate::room::{Held, Room};

/// A body, as it comes.
pub struct Upload {
    body: Source,
    patience: Duration,
    deadline: Instant,
    /// How much has come since the deadline was set.
    since: usize,
    /// What was looked at already.
    head: BytesMut,
}

enum Source {
    Coming(Incoming),
    /// Nothing once it was taken.
    Whole(Option<Gathered>),
}

/// A body that is there as a whole.
#[derive(Debug, Clone)]
pub(crate) struct Gathered {
    pub(crate) bytes: Bytes,
    /// Held as long as anything of the body is there.
    pub(crate) held: Arc<Held>,
}

impl Upload {
    pub(crate) fn new(body: Incoming, patience: Duration) -> Self {
        Self::of(Source::Coming(body), patience)
    }

    /// One that is there already.
    pub(crate) fn whole(body: Gathered) -> Self {
        Self::of(Source::Whole(Some(body)), Duration::ZERO)
    }

    fn of(body: Source, patience: Duration) -> Self {
        Self {
            body,
            patience,
            deadline: Instant::now() + patience,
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
                Source::Coming(body) => body,
                Source::Whole(body) => return Ok(body.take().map(|body| body.bytes)),
            };
            let frame = tokio::time::timeout_at(self.deadline, body.frame()).await;
            let frame = frame.map_err(|_| {
                Refusal::new(StatusCode::REQUEST_TIMEOUT, "the body comes too slowly")
            })?;
            let Some(frame) = frame else {
                return Ok(None);
            };
            let frame = frame.map_err(|error| Refusal::bad(format!("broken body: {error}")))?;
            // Trailers say nothing here.
            let Ok(chunk) = frame.into_data() else {
                continue;
            };
            self.since += chunk.len();
            if self.since >= PACE_BYTES {
                self.since = 0;
                self.deadline = Instant::now() + self.patience;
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
    pub(crate) async fn gather(mut self, room: &Room) -> Result<Gathered, Refusal> {
        let announced = match &mut self.body {
            Source::Coming(body) => body.size_hint().lower(),
            Source::Whole(body) => {
                let taken = || Refusal::bad("the body was read before");
                return body.take().ok_or_else(taken);
            }
        };
        // Room is taken for what has come: to announce a body costs its client nothing.
        let mut held = room.enter(announced)?;
        let mut bytes = Vec::new();
        while let Some(chunk) = self.next().await? {
            held.fit(bytes.len() + chunk.len())?;
            bytes.extend_from_slice(&chunk);
        }
        Ok(Gathered {
            bytes: bytes.into(),
            held: Arc::new(held),
        })
    }
}
