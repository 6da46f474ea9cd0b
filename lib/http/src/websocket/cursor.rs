//! A cursor: the lines of a `/v3/cursor` response, which are received as the client fetches them.

use std::time::Duration;

use serde::Deserialize;
use tokio::time::timeout;

use super::protocol::{ENVELOPE_BYTES, Reply};
use super::stream::Stream;
use super::upstream::{Download, Payload, aborted, out_of_memory};
use crate::execution::read_only::Effect;
use crate::hrana::error::StreamError;
use crate::json;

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
    pub(super) async fn open(stream: &mut Stream, payload: Payload) -> Result<Self, StreamError> {
        let mut cursor = Self {
            download: stream.begin_cursor(&payload).await?,
            running: Some(payload),
        };
        let header = cursor
            .header()
            .await
            .inspect_err(|_| stream.upstream().abandon())?;
        stream.upstream().baton = Some(header.baton);
        cursor.fill(stream).await?;
        Ok(cursor)
    }

    pub(super) fn is_running(&self) -> bool {
        self.running.is_some()
    }

    pub(super) async fn fetch(
        &mut self,
        stream: &mut Stream,
        max_count: u32,
    ) -> Result<Reply, StreamError> {
        self.fill(stream).await?;
        let length = self.join_lines(max_count);
        let mut memory = self.download.buffer.memory.for_response();
        let capacity = length + 2 * ENVELOPE_BYTES;
        if let Err(refusal) = memory.grow(capacity) {
            if self.is_running() {
                stream.upstream().abandon();
            }
            return Err(out_of_memory(refusal));
        }
        let mut json = String::with_capacity(capacity);
        json.push_str(r#"{"type":"fetch_cursor","entries":["#);
        self.take(length, &mut json)?;
        let done = !self.is_running() && self.download.buffer.data.is_empty();
        json::number(&mut json, format_args!(r#"],"done":{done}}}"#));
        memory.settle(0);
        Ok(Reply {
            json,
            held: None,
            memory,
        })
    }

    /// Discards the remaining entries. Cancelling a batch ends its session, so one that writes or whose session has state
    /// gets `limit` to complete.
    pub(super) async fn close(
        mut self,
        stream: &mut Stream,
        limit: Duration,
    ) -> Result<(), StreamError> {
        let Some(batch) = &self.running else {
            return Ok(());
        };
        let only_reads = batch
            .request
            .statements()
            .all(|sql| Effect::of_first(sql) != Effect::Writes);
        if only_reads && !stream.has_state() {
            stream.upstream().abandon();
            return Ok(());
        }
        let draining = async {
            while self.is_running() {
                self.download.buffer.data.clear();
                self.fill(stream).await?;
            }
            Ok(())
        };
        timeout(limit, draining).await.unwrap_or_else(|_| {
            stream.upstream().abandon();
            Err(aborted(
                "the batch did not complete after its cursor was closed",
            ))
        })
    }

    async fn header(&mut self) -> Result<Header, StreamError> {
        while !self.download.buffer.data.contains(&b'\n') && self.download.receive().await? {}
        let (length, mut line) = (self.join_lines(1), String::new());
        self.take(length, &mut line)?;
        serde_json::from_str(&line).map_err(aborted)
    }

    /// Receives until the batch has completed, or the buffer is full and has a whole line.
    async fn fill(&mut self, stream: &mut Stream) -> Result<(), StreamError> {
        let (mut has_line, mut searched) = (false, 0);
        while let Some(batch) = &self.running {
            let bytes = &self.download.buffer.data;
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
                .inspect_err(|_| stream.upstream().abandon())?
            {
                stream.end_cursor(&batch.request).await;
                self.running = None;
            }
        }
        Ok(())
    }

    /// Ends up to `count` whole lines of the buffer with commas, and returns their length.
    fn join_lines(&mut self, count: u32) -> usize {
        let bytes = &mut self.download.buffer.data;
        let ends = bytes
            .iter_mut()
            .enumerate()
            .filter(|(_, byte)| **byte == b'\n');
        let mut length = 0;
        for (_, (at, end)) in (0..count).zip(ends) {
            (*end, length) = (b',', at + 1);
        }
        length
    }

    /// Moves `length` bytes of joined lines to `out`, without the last comma.
    fn take(&mut self, length: usize, out: &mut String) -> Result<(), StreamError> {
        let lines = self.download.buffer.data.drain(..length);
        let text = str::from_utf8(lines.as_slice()).map_err(aborted)?;
        out.push_str(text.strip_suffix(',').unwrap_or(text));
        Ok(())
    }
}
