//! The forwarding node's side of a connection, which removes the framing and fails when heartbeats stop.

use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, BytesMut};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep};

use super::{SILENCE_TIMEOUT, VERSION};

/// A process that was suspended sees its expired timers before the data that has arrived. It waits this much longer.
const GRACE: Duration = Duration::from_millis(20);
/// Buffer space for one read.
const READ_BYTES: usize = 16 << 10;

/// When a connection last delivered anything, and the number of its heartbeats so far.
#[derive(Debug, Clone)]
pub(crate) struct LastHeard(Arc<Mutex<(Instant, u64)>>);

impl LastHeard {
    pub(crate) fn get(&self) -> Instant {
        self.0.lock().0
    }

    pub(crate) fn heartbeats(&self) -> u64 {
        self.0.lock().1
    }

    fn update(&self) {
        self.0.lock().0 = Instant::now();
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Expected {
    /// The first byte, which shows whether the output is framed.
    Version,
    /// Plain HTTP, with which a node refuses the connection before its HTTP server has it.
    Unframed,
    Length,
    /// This many more bytes of a frame.
    Payload(usize),
}

/// See the [module](self).
pub(crate) struct Receiver<S> {
    stream: S,
    received: BytesMut,
    expected: Expected,
    last_heard: LastHeard,
    timer: Pin<Box<Sleep>>,
    is_overdue: bool,
}

impl<S: AsyncRead + Unpin> Receiver<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self {
            stream,
            received: BytesMut::new(),
            expected: Expected::Version,
            last_heard: LastHeard(Arc::new(Mutex::new((Instant::now(), 0)))),
            timer: Box::pin(sleep(SILENCE_TIMEOUT)),
            is_overdue: false,
        }
    }

    pub(crate) fn last_heard(&self) -> LastHeard {
        self.last_heard.clone()
    }

    /// Moves HTTP bytes that have been received into `buffer`. Returns false if there are none.
    fn deliver(&mut self, buffer: &mut ReadBuf<'_>) -> bool {
        while let Some(first) = self.received.first() {
            let available = self.received.len().min(buffer.remaining());
            self.expected = match self.expected {
                Expected::Version if *first == VERSION => {
                    self.received.advance(1);
                    Expected::Length
                }
                Expected::Version => Expected::Unframed,
                Expected::Unframed => {
                    buffer.put_slice(&self.received.split_to(available));
                    return true;
                }
                Expected::Length => match self.received.try_get_u32_le() {
                    Ok(0) => {
                        self.last_heard.0.lock().1 += 1;
                        Expected::Length
                    }
                    Ok(length) => Expected::Payload(length as usize),
                    Err(_) => return false,
                },
                Expected::Payload(0) => Expected::Length,
                Expected::Payload(left) => {
                    let length = left.min(available);
                    buffer.put_slice(&self.received.split_to(length));
                    self.expected = Expected::Payload(left - length);
                    return true;
                }
            };
        }
        false
    }

    /// Completes when the connection has been silent for too long.
    fn poll_silence(&mut self, context: &mut Context<'_>) -> Poll<io::Error> {
        loop {
            ready!(self.timer.as_mut().poll(context));
            let (now, deadline) = (Instant::now(), self.last_heard.get() + SILENCE_TIMEOUT);
            if now < deadline {
                self.timer.as_mut().reset(deadline);
            } else if std::mem::replace(&mut self.is_overdue, true) {
                let message = format!("no heartbeat for {SILENCE_TIMEOUT:?}");
                return Poll::Ready(io::Error::new(io::ErrorKind::TimedOut, message));
            } else {
                self.timer.as_mut().reset(now + GRACE);
            }
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Receiver<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        while !this.deliver(buffer) {
            this.received.reserve(READ_BYTES);
            let read = pin!(this.stream.read_buf(&mut this.received)).poll(context)?;
            match read {
                Poll::Pending => return this.poll_silence(context).map(Err),
                Poll::Ready(0) => break,
                Poll::Ready(_) => {
                    this.last_heard.update();
                    this.is_overdue = false;
                }
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Receiver<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use tokio::io::{AsyncWriteExt, duplex};

    /// The documented framing and plain HTTP are both read, even when they arrive byte by byte.
    #[tokio::test]
    async fn framed_and_unframed() {
        let framed = b"\x01\x02\0\0\0HT\0\0\0\0\0\0\0\0\x02\0\0\0TP\0\0\0\0";
        for sent in [&framed[..], b"HTTP"] {
            let (near, mut far) = duplex(1);
            tokio::spawn(async move { far.write_all(sent).await });
            let mut read = String::new();
            Receiver::new(near).read_to_string(&mut read).await.unwrap();
            assert_eq!(read, "HTTP");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn silence_is_an_error() {
        for sent in [&b"\x01\x01\0\0\0H"[..], b"H"] {
            let (near, mut far) = duplex(64);
            far.write_all(sent).await.unwrap();
            let mut receiver = Receiver::new(near);
            assert_eq!(receiver.read_u8().await.unwrap(), b'H');
            let next = tokio::time::timeout(2 * SILENCE_TIMEOUT, receiver.read_u8()).await;
            assert!(matches!(next, Ok(Err(_))));
        }
    }
}
