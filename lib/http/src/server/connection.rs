//! Socket wrapper that replays sniffed bytes and enforces a write timeout.
//!
//! Bytes that the listener read to detect the protocol are returned first. A pending response holds memory and a
//! database snapshot, so the connection fails if the client takes too long to read [`PACE_BYTES`].

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

use crate::forward::delivery::Deliveries;
use crate::limits::PACE_BYTES;

/// See the [module](self).
pub(crate) struct Connection<S> {
    /// Bytes that were read before the connection was handed over.
    received: Bytes,
    stream: S,
    timeout: Duration,
    /// The deadline for writing the next [`PACE_BYTES`]. Set only while output is pending.
    deadline: Option<Pin<Box<Sleep>>>,
    /// Bytes written since the deadline was set.
    taken: usize,
    deliveries: Arc<Deliveries>,
}

impl<S> Connection<S> {
    pub(crate) fn new(
        received: Bytes,
        stream: S,
        timeout: Duration,
        deliveries: Arc<Deliveries>,
    ) -> Self {
        Self {
            received,
            stream,
            timeout,
            deadline: None,
            taken: 0,
            deliveries,
        }
    }

    /// Applies the timeout to the result of a write.
    fn watch(
        &mut self,
        context: &mut Context<'_>,
        written: Poll<io::Result<usize>>,
    ) -> Poll<io::Result<usize>> {
        if let Poll::Ready(written) = written {
            if self.deadline.is_some() {
                // The send buffer was full, so the peer has read.
                self.deliveries.note_progress();
            }
            self.taken += written.as_ref().copied().unwrap_or_default();
            if self.taken >= PACE_BYTES {
                self.deadline = None;
            }
            return Poll::Ready(written);
        }
        let deadline = self.deadline.get_or_insert_with(|| {
            self.taken = 0;
            Box::pin(tokio::time::sleep(self.timeout))
        });
        ready!(deadline.as_mut().poll(context));
        Poll::Ready(Err(io::ErrorKind::TimedOut.into()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Connection<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.received.is_empty() {
            ready!(Pin::new(&mut self.stream).poll_read(context, buffer))?;
            self.deliveries.note_progress();
            return Poll::Ready(Ok(()));
        }
        let length = buffer.remaining().min(self.received.len());
        buffer.put_slice(&self.received.split_to(length));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Connection<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.watch(context, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.watch(context, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let flushed = ready!(Pin::new(&mut self.stream).poll_flush(context));
        // No output is pending.
        self.deadline = None;
        if flushed.is_ok() && self.deliveries.note_flush() {
            // Lets the stream see the change.
            return Pin::new(&mut self.stream).poll_flush(context);
        }
        Poll::Ready(flushed)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
