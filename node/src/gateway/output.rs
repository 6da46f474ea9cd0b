//! Buffered output to a client.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ferrolite_socket::Transport;
use ferrolite_wire::state_report::StateReport;
use ferrolite_wire::{ErrorCode, Response};

use super::heartbeats::Heartbeats;
use super::inbox::KEPT_BYTES;
use super::rows::BatchSink;
use crate::sessions::failure::Failure;

/// The buffer is flushed when it reaches this size.
const WRITE_BYTES: usize = 64 << 10;

/// Buffers responses so that they are written together.
pub(super) struct Output {
    buffer: BytesMut,
    socket: Arc<Transport>,
    heartbeats: Arc<Heartbeats>,
    /// A write is in progress, or was cancelled after an unknown number of bytes.
    is_writing: bool,
    /// The current response has rows, whose last message may be incomplete.
    has_rows: bool,
}

impl Output {
    pub(super) fn new(socket: Arc<Transport>, heartbeats: Arc<Heartbeats>) -> Self {
        Self {
            buffer: BytesMut::new(),
            socket,
            heartbeats,
            is_writing: false,
            has_rows: false,
        }
    }

    /// Closes the connection without losing the last message to a reset.
    pub(super) async fn part(&self) -> std::io::Result<()> {
        self.socket.lingering_close().await
    }

    pub(super) fn push(&mut self, response: &Response) -> Result<(), Failure> {
        let before = self.buffer.len();
        response.encode(&mut self.buffer).map_err(|error| {
            self.buffer.truncate(before);
            Failure::from(error)
        })
    }

    pub(super) fn push_report(&mut self, report: StateReport) {
        self.buffer.extend_from_slice(&report.encode());
    }

    /// Starts the response to the next request.
    pub(super) fn begin(&mut self) {
        self.has_rows = false;
    }

    /// Whether a cancelled request can still be answered with a message that the client will be able to read.
    pub(super) fn is_between_messages(&self) -> bool {
        !self.is_writing && !self.has_rows
    }

    pub(super) async fn flush(&mut self) -> std::io::Result<()> {
        self.is_writing = true;
        self.heartbeats.write_all(&self.buffer).await?;
        self.is_writing = false;
        if self.buffer.capacity() > KEPT_BYTES {
            self.buffer = BytesMut::new();
        } else {
            self.buffer.clear();
        }
        Ok(())
    }
}

impl BatchSink for Output {
    async fn send(&mut self, batch: Bytes) -> Result<(), Failure> {
        self.has_rows = true;
        if batch.len() > WRITE_BYTES {
            // A large batch bypasses the buffer to avoid a copy.
            self.flush().await.map_err(|error| gone(&error))?;
            let written = self.heartbeats.write_all(&batch).await;
            return written.map_err(|error| gone(&error));
        }
        self.buffer.extend_from_slice(&batch);
        if self.buffer.len() >= WRITE_BYTES {
            self.flush().await.map_err(|error| gone(&error))?;
        }
        Ok(())
    }
}

pub(super) fn gone(error: &std::io::Error) -> Failure {
    Failure::new(
        ErrorCode::IOERR,
        format!("the client disconnected: {error}"),
    )
    .closing()
}
