//! The server's side of a connection, which frames its output once heartbeats are requested.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use bytes::{Buf, BufMut, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep};

use super::{FRAME_BYTES, INTERVAL, VERSION};

/// See the [module](self).
pub(crate) struct Sender<S> {
    stream: S,
    is_requested: Arc<AtomicBool>,
    /// A node that shuts down sends no heartbeats, because it waits for every connection that makes progress.
    is_ending: watch::Receiver<bool>,
    /// Expires when the next heartbeat is due. `None` while the output is not framed.
    timer: Option<Pin<Box<Sleep>>>,
    unsent: BytesMut,
}

impl<S: AsyncWrite + Unpin> Sender<S> {
    /// Passes `stream` through unchanged until `is_requested` is set.
    pub(crate) fn new(
        stream: S,
        is_requested: Arc<AtomicBool>,
        is_ending: watch::Receiver<bool>,
    ) -> Self {
        Self {
            stream,
            is_requested,
            is_ending,
            timer: None,
            unsent: BytesMut::new(),
        }
    }

    /// Whether output is framed. Starts the framing if it has just been requested.
    pub(super) fn is_framed(&mut self) -> bool {
        if self.timer.is_none() && self.is_requested.load(Ordering::Relaxed) {
            self.timer = Some(Box::pin(sleep(INTERVAL)));
            self.unsent.put_u8(VERSION);
        }
        self.timer.is_some()
    }

    fn poll_unsent(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(context, &self.unsent))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.unsent.advance(written),
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Sends a heartbeat if the connection's task has not done so in time.
    pub(super) fn send_overdue(&mut self, context: &mut Context<'_>) {
        if (self.timer.as_ref()).is_some_and(|timer| Instant::now() >= timer.deadline()) {
            self.beat(context);
            // The task flushes the stream and sees its errors.
            drop(self.poll_unsent(context));
            context.waker().wake_by_ref();
        }
    }

    /// Sends two heartbeats at once, which show the receiver that its request may be running.
    pub(super) fn announce(&mut self, context: &mut Context<'_>) {
        if self.timer.is_some() && !*self.is_ending.borrow() {
            if self.unsent.len() < FRAME_BYTES {
                self.unsent.put_bytes(0, 2 * size_of::<u32>());
            }
            // The task sees the stream's errors.
            drop(Pin::new(&mut *self).poll_flush(context));
            context.waker().wake_by_ref();
        }
    }

    /// Queues a heartbeat if one is due, and has the task woken for the next.
    fn beat(&mut self, context: &mut Context<'_>) {
        let Some(timer) = &mut self.timer else {
            return;
        };
        // A long batch uses up the task's budget in every poll, and the timer then never reports that it has expired.
        while Instant::now() >= timer.deadline() || timer.as_mut().poll(context).is_ready() {
            timer.as_mut().reset(Instant::now() + INTERVAL);
            if self.unsent.is_empty() && !*self.is_ending.borrow() {
                self.unsent.put_u32_le(0);
            }
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Sender<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Sender<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if !self.is_framed() {
            return Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        }
        ready!(self.poll_unsent(context))?;
        let offered: usize = slices.iter().map(|slice| slice.len()).sum();
        let length = offered.min(FRAME_BYTES);
        self.unsent.put_uint_le(length as u64, size_of::<u32>());
        let mut left = length;
        for slice in slices {
            let (taken, _) = slice.split_at(left.min(slice.len()));
            self.unsent.extend_from_slice(taken);
            left -= taken.len();
        }
        Poll::Ready(Ok(length))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    /// hyper flushes whenever its connection is polled, also while a request is pending. That drives the heartbeats.
    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.beat(context);
        ready!(self.poll_unsent(context))?;
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_unsent(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
