//! The server's side of a connection, which frames its output once heartbeats are requested.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Waker, ready};

use bytes::{Buf, BufMut, BytesMut};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::watch;
use tokio::time::{Instant, Sleep, sleep};

use super::shared::{Beating, Connections};
use super::{FRAME_BYTES, INTERVAL, VERSION};

/// See the [module](self).
pub(crate) struct Sender<S> {
    state: Arc<Mutex<State<S>>>,
    /// It joins these when its heartbeats begin. `None` once it has joined.
    connections: Option<Connections>,
}

struct State<S> {
    stream: S,
    is_requested: Arc<AtomicBool>,
    /// A node that shuts down sends no heartbeats, because it waits for every connection that makes progress.
    is_ending: watch::Receiver<bool>,
    /// Expires when the next heartbeat is due. `None` while the output is not framed.
    timer: Option<Pin<Box<Sleep>>>,
    unsent: BytesMut,
    /// The connection's task, which must be the one that the socket and the timer wake.
    task: Waker,
}

impl<S> Sender<S> {
    /// Passes `stream` through unchanged until `is_requested` is set.
    pub(crate) fn new(
        stream: S,
        is_requested: Arc<AtomicBool>,
        is_ending: watch::Receiver<bool>,
        connections: Connections,
    ) -> Self {
        let state = State {
            stream,
            is_requested,
            is_ending,
            timer: None,
            unsent: BytesMut::new(),
            task: Waker::noop().clone(),
        };
        Self {
            state: Arc::new(Mutex::new(state)),
            connections: Some(connections),
        }
    }
}

impl<S: AsyncWrite + Unpin> State<S> {
    /// Whether output is framed. Starts the framing if it has just been requested.
    fn is_framed(&mut self) -> bool {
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

    fn poll_flush(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.beat(context);
        ready!(self.poll_unsent(context))?;
        Pin::new(&mut self.stream).poll_flush(context)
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

impl<S: AsyncWrite + Unpin + Send> Beating for Mutex<State<S>> {
    fn send_overdue(&self) {
        let mut state = self.lock();
        if (state.timer.as_ref()).is_some_and(|timer| Instant::now() >= timer.deadline()) {
            let task = state.task.clone();
            state.beat(&mut Context::from_waker(&task));
            // The task flushes the stream and sees its errors.
            drop(state.poll_unsent(&mut Context::from_waker(&task)));
            task.wake();
        }
    }

    fn announce(&self) {
        let mut state = self.lock();
        if state.timer.is_some() && !*state.is_ending.borrow() {
            if state.unsent.len() < FRAME_BYTES {
                state.unsent.put_bytes(0, 2 * size_of::<u32>());
            }
            let task = state.task.clone();
            // The task sees the stream's errors.
            drop(state.poll_flush(&mut Context::from_waker(&task)));
            task.wake();
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Sender<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.state.lock().stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin + Send + 'static> AsyncWrite for Sender<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        let mut state = this.state.lock();
        if !state.is_framed() {
            return Pin::new(&mut state.stream).poll_write_vectored(context, slices);
        }
        state.task.clone_from(context.waker());
        if let Some(connections) = this.connections.take() {
            connections.add(Arc::<Mutex<State<S>>>::downgrade(&this.state));
        }
        ready!(state.poll_unsent(context))?;
        let offered: usize = slices.iter().map(|slice| slice.len()).sum();
        let length = offered.min(FRAME_BYTES);
        state.unsent.put_uint_le(length as u64, size_of::<u32>());
        let mut left = length;
        for slice in slices {
            let (taken, _) = slice.split_at(left.min(slice.len()));
            state.unsent.extend_from_slice(taken);
            left -= taken.len();
        }
        Poll::Ready(Ok(length))
    }

    fn is_write_vectored(&self) -> bool {
        self.state.lock().stream.is_write_vectored()
    }

    /// hyper flushes whenever its connection is polled, also while a request is pending. That drives the heartbeats.
    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.state.lock().poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.state.lock();
        ready!(state.poll_unsent(context))?;
        Pin::new(&mut state.stream).poll_shutdown(context)
    }
}
