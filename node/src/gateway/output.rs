//! Buffered output to a client.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ferrolite_memory::{Account, Charge, Purpose};
use ferrolite_socket::Transport;
use ferrolite_wire::outcome::Horizon;
use ferrolite_wire::state_report::StateReport;
use ferrolite_wire::{ErrorCode, Response};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::heartbeats::Heartbeats;
use super::inbox::KEPT_BYTES;
use super::rows::{BatchSink, UNCHARGED_BYTES};
use crate::sessions::failure::Failure;

/// The buffer is flushed when it reaches this size.
const WRITE_BYTES: usize = 64 << 10;

/// How long a response may wait for those of the requests that are queued behind it.
const MAX_DEFERRAL: Duration = Duration::from_millis(1);

/// Buffers responses so that they are written together.
pub(super) struct Output {
    buffer: BytesMut,
    /// Covers the buffer once it is large.
    charge: Charge,
    socket: Arc<Transport>,
    heartbeats: Arc<Heartbeats>,
    /// A write is in progress, or was cancelled after an unknown number of bytes.
    is_writing: bool,
    /// The current response has rows, whose last message may be incomplete.
    has_rows: bool,
    /// The client has already begun to send another request.
    is_followed: bool,
    /// When the deferred responses are due, and their size.
    deferred: Option<(Instant, usize)>,
}

impl Output {
    pub(super) fn new(
        socket: Arc<Transport>,
        heartbeats: Arc<Heartbeats>,
        account: &Account,
    ) -> Self {
        Self {
            charge: account.charge(Purpose::Responses),
            buffer: BytesMut::new(),
            socket,
            heartbeats,
            is_writing: false,
            has_rows: false,
            is_followed: false,
            deferred: None,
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

    /// Appends a message that other connections send too, and buffers little of it. If a piece is missing, the connection ends.
    pub(super) async fn push_shared(
        &mut self,
        pieces: impl Iterator<Item = Result<Bytes, Failure>>,
    ) -> Result<(), Failure> {
        for piece in pieces {
            if self.buffer.len() >= UNCHARGED_BYTES {
                self.begin_message();
                self.write().await.map_err(|error| gone(&error))?;
            }
            match piece {
                Ok(piece) => self.buffer.extend_from_slice(&piece),
                Err(failure) => {
                    drop(self.part().await);
                    return Err(failure.closing());
                }
            }
        }
        Ok(())
    }

    /// Writes the rest of [shared](Self::push_shared) messages.
    pub(super) async fn end_shared(&mut self) -> Result<(), Failure> {
        self.end_message().await?;
        self.charge.settle(0);
        Ok(())
    }

    pub(super) fn push_report(&mut self, report: StateReport) {
        self.buffer.extend_from_slice(&report.encode());
    }

    pub(super) fn push_horizon(&mut self, horizon: Horizon, predecessors: &[u64]) {
        horizon.encode(predecessors, &mut self.buffer);
    }

    /// Starts the response to the next request.
    pub(super) fn begin(&mut self) {
        self.has_rows = false;
        self.heartbeats.set_busy(true);
    }

    /// Sets whether the current response may wait for the next one.
    pub(super) fn set_followed(&mut self, is_followed: bool) {
        self.is_followed = is_followed;
    }

    /// When deferred responses have to be sent, if there may be any.
    pub(super) fn deferred_until(&self) -> Option<Instant> {
        self.deferred.map(|(due, _)| due)
    }

    /// Writes the rest of the response, or defers that.
    pub(super) async fn end(&mut self) -> std::io::Result<()> {
        self.heartbeats.set_busy(false);
        if self.buffer.is_empty() && self.deferred.is_none() || self.is_followed && self.defer() {
            self.settle();
            return Ok(());
        }
        self.flush().await
    }

    fn defer(&mut self) -> bool {
        let now = Instant::now();
        let (due, bytes) = self.deferred.get_or_insert((now + MAX_DEFERRAL, 0));
        *bytes += self.buffer.len();
        let is_deferred = now < *due && *bytes <= KEPT_BYTES;
        if is_deferred {
            self.heartbeats.defer(&self.buffer);
            self.clear();
        }
        is_deferred
    }

    fn clear(&mut self) {
        if self.buffer.capacity() > KEPT_BYTES {
            self.buffer = BytesMut::new();
        } else {
            self.buffer.clear();
        }
    }

    fn settle(&mut self) {
        if self.charge.bytes() > 0 {
            self.charge.settle(0);
        }
    }

    /// Starts a message whose pieces are [sent](BatchSink::send) one by one.
    pub(super) fn begin_message(&mut self) {
        self.heartbeats.set_inside_message(true);
    }

    /// Ends such a message.
    pub(super) async fn end_message(&mut self) -> Result<(), Failure> {
        self.write().await.map_err(|error| gone(&error))?;
        self.heartbeats.set_inside_message(false);
        Ok(())
    }

    /// Whether a cancelled request can still be answered with a message that the client will be able to read.
    pub(super) fn is_between_messages(&self) -> bool {
        !self.is_writing && !self.has_rows
    }

    pub(super) async fn flush(&mut self) -> std::io::Result<()> {
        self.write().await?;
        self.settle();
        Ok(())
    }

    /// Like [`flush`](Self::flush), but keeps the charge for more output.
    async fn write(&mut self) -> std::io::Result<()> {
        if self.buffer.capacity() > self.charge.bytes().max(UNCHARGED_BYTES) {
            self.charge.settle(self.buffer.capacity());
        }
        self.is_writing = true;
        self.heartbeats.write_all(&self.buffer).await?;
        (self.is_writing, self.deferred) = (false, None);
        self.clear();
        Ok(())
    }
}

impl Output {
    /// Appends a batch of rows, if the buffer stays small.
    pub(super) fn try_send(&mut self, batch: &[u8]) -> bool {
        self.has_rows = true;
        let fits = self.buffer.len() + batch.len() <= UNCHARGED_BYTES;
        if fits {
            self.buffer.extend_from_slice(batch);
        }
        fits
    }

    async fn send_large(&mut self, batch: Bytes) -> Result<(), Failure> {
        // Without memory for the buffer, a result is only slower.
        let is_buffered =
            batch.len() <= WRITE_BYTES && self.charge.grow_to(3 * WRITE_BYTES).is_ok();
        if !is_buffered {
            self.write().await.map_err(|error| gone(&error))?;
            let written = self.heartbeats.write_all(&batch).await;
            return written.map_err(|error| gone(&error));
        }
        self.buffer.extend_from_slice(&batch);
        if self.buffer.len() >= WRITE_BYTES {
            self.write().await.map_err(|error| gone(&error))?;
        }
        Ok(())
    }
}

impl BatchSink for Output {
    async fn send(&mut self, batch: Bytes) -> Result<(), Failure> {
        match self.try_send(&batch) {
            true => Ok(()),
            false => Box::pin(self.send_large(batch)).await,
        }
    }

    async fn send_pieces(&mut self, mut pieces: mpsc::Receiver<Bytes>) -> Result<(), Failure> {
        self.begin_message();
        while let Some(piece) = pieces.recv().await {
            self.send(piece).await?;
        }
        self.end_message().await
    }
}

pub(super) fn gone(error: &std::io::Error) -> Failure {
    Failure::new(
        ErrorCode::IOERR,
        format!("the client disconnected: {error}"),
    )
    .closing()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use ferrolite_socket::MemoryStream;

    use super::*;

    /// Responses wait for those of the requests behind them, but only briefly.
    #[tokio::test(start_paused = true)]
    async fn the_responses_to_queued_requests_leave_together() {
        let (client, server) = MemoryStream::pair();
        let (client, server) = (
            Transport::Memory(client),
            Arc::new(Transport::Memory(server)),
        );
        let heartbeats = Arc::new(Heartbeats::new(Arc::clone(&server)));
        let mut out = Output::new(server, heartbeats, &Account::default());
        let mut respond = async |is_followed| {
            out.begin();
            out.set_followed(is_followed);
            out.push(&Response::Empty).unwrap();
            out.end().await.unwrap();
        };
        for _ in 0..101 {
            respond(true).await;
        }
        assert!(!client.has_unread());
        respond(false).await;
        assert_eq!(
            client
                .read(&mut BytesMut::with_capacity(4096))
                .await
                .unwrap(),
            102 * 16
        );

        respond(true).await;
        tokio::time::advance(MAX_DEFERRAL).await;
        respond(true).await;
        assert_eq!(
            client
                .read(&mut BytesMut::with_capacity(4096))
                .await
                .unwrap(),
            2 * 16
        );
    }
}
