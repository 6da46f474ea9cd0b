//! A cursor: the lines of a `/v3/cursor` response, which are received as the client fetches them.

use std::time::Duration;

use serde::Deserialize;
use tokio::time::timeout;

use super::protocol::Reply;
use super::session::Session;
use super::upstream::{Download, Payload, aborted};
use crate::execution::read_only::Effect;
use crate::hrana::error::StreamError;
use crate::node::Node;

/// How much is received ahead of the client. A batch with a smaller result completes without a fetch.
const BUFFER_BYTES: usize = 256 << 10;

pub(super) fn not_open() -> StreamError {
    StreamError::new("CURSOR_NOT_OPEN", "the cursor is not open")
}

/// The first line of the response.
#[derive(Deserialize)]
struct Header {
    baton: String,
}

/// See the [module](self).
pub(super) struct Cursor {
    download: Download,
    /// The batch, until it has completed.
    running: Option<Payload>,
}

impl Cursor {
    pub(super) async fn open<N: Node>(
        session: &mut Session<N>,
        payload: Payload,
    ) -> Result<Self, StreamError> {
        let mut cursor = Self {
            download: session.begin_cursor(&payload).await?,
            running: Some(payload),
        };
        let header = cursor.header().await.inspect_err(|_| session.abandon())?;
        session.set_baton(header.baton);
        cursor.fill(session).await?;
        Ok(cursor)
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub(super) async fn fetch<N: Node>(
        &mut self,
        session: &mut Session<N>,
        max_count: u32,
    ) -> Result<Reply, StreamError> {
        self.fill(session).await?;
        let entries = self.take_lines(max_count);
        let done = !self.is_running() && self.download.bytes.is_empty();
        Ok(Reply::small(format!(
            r#"{{"type":"fetch_cursor","entries":[{entries}],"done":{done}}}"#
        )))
    }

    /// Discards the remaining entries. Cancelling a batch ends its session, so one that writes or whose session has state
    /// gets `limit` to complete.
    pub(super) async fn close<N: Node>(
        mut self,
        session: &mut Session<N>,
        limit: Duration,
    ) -> Result<(), StreamError> {
        let Some(batch) = &self.running else {
            return Ok(());
        };
        let only_reads = batch
            .request
            .statements()
            .all(|sql| Effect::of_first(sql) != Effect::Writes);
        if only_reads && !session.has_state() {
            session.abandon();
            return Ok(());
        }
        let draining = async {
            while self.is_running() {
                self.take_lines(u32::MAX);
                self.fill(session).await?;
            }
            Ok(())
        };
        timeout(limit, draining).await.unwrap_or_else(|_| {
            session.abandon();
            Err(aborted(
                "the batch did not complete after its cursor was closed",
            ))
        })
    }

    async fn header(&mut self) -> Result<Header, StreamError> {
        while !self.download.bytes.contains(&b'\n') && self.download.receive().await? {}
        serde_json::from_str(&self.take_lines(1)).map_err(aborted)
    }

    /// Receives until the batch has completed, or the buffer is full and has a whole line.
    async fn fill<N: Node>(&mut self, session: &mut Session<N>) -> Result<(), StreamError> {
        let (mut has_line, mut searched) = (false, 0);
        while let Some(batch) = &self.running {
            let bytes = &self.download.bytes;
            has_line = has_line
                || bytes
                    .get(searched..)
                    .is_some_and(|new| new.contains(&b'\n'));
            searched = bytes.len();
            if has_line && searched >= BUFFER_BYTES {
                break;
            }
            if !self
                .download
                .receive()
                .await
                .inspect_err(|_| session.abandon())?
            {
                session.end_cursor(&batch.request).await;
                self.running = None;
            }
        }
        Ok(())
    }

    /// Removes up to `count` whole lines from the buffer, and joins them with commas.
    fn take_lines(&mut self, count: u32) -> String {
        let bytes = &mut self.download.bytes;
        let ends = bytes
            .iter_mut()
            .enumerate()
            .filter(|(_, byte)| **byte == b'\n');
        let mut length = 0;
        for (_, (at, end)) in (0..count).zip(ends) {
            (*end, length) = (b',', at + 1);
        }
        let mut lines = String::from_utf8_lossy(bytes.drain(..length).as_slice()).into_owned();
        lines.pop();
        lines
    }
}
