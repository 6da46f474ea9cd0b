//! Lets another thread send the heartbeats of a connection while a statement blocks its task.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Waker};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::Sender;

/// The connections that have requested heartbeats.
#[derive(Clone, Default)]
pub(crate) struct Connections(Arc<Mutex<Vec<Weak<dyn Beating>>>>);

trait Beating: Send + Sync {
    fn send_overdue(&self);
    fn announce(&self);
}

impl Connections {
    /// Sends the heartbeats that are overdue. Returns whether there is any connection.
    pub(crate) fn send_overdue(&self) -> bool {
        let open = self.open();
        open.iter().for_each(|it| it.send_overdue());
        !open.is_empty()
    }

    /// Tells all forwarding nodes that their requests may be running.
    pub(crate) fn announce(&self) {
        self.open().iter().for_each(|it| it.announce());
    }

    fn open(&self) -> Vec<Arc<dyn Beating>> {
        self.0.lock().iter().filter_map(Weak::upgrade).collect()
    }
}

/// A [`Sender`] that joins [`Connections`] when its heartbeats begin.
pub(crate) struct SharedSender<S> {
    state: Arc<Mutex<State<S>>>,
    /// `None` once it has joined.
    connections: Option<Connections>,
}

struct State<S> {
    sender: Sender<S>,
    /// The connection's task, which must be the one that the socket and the timer wake.
    task: Waker,
}

impl<S: AsyncWrite + Unpin + Send> Beating for Mutex<State<S>> {
    fn send_overdue(&self) {
        let State { sender, task } = &mut *self.lock();
        sender.send_overdue(&mut Context::from_waker(task));
    }

    fn announce(&self) {
        let State { sender, task } = &mut *self.lock();
        sender.announce(&mut Context::from_waker(task));
    }
}

impl<S> SharedSender<S> {
    pub(crate) fn new(sender: Sender<S>, connections: Connections) -> Self {
        let task = Waker::noop().clone();
        Self {
            state: Arc::new(Mutex::new(State { sender, task })),
            connections: Some(connections),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for SharedSender<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.state.lock().sender).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin + Send + 'static> AsyncWrite for SharedSender<S> {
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
        if state.sender.is_framed() {
            state.task.clone_from(context.waker());
            if let Some(connections) = this.connections.take() {
                let mut connections = connections.0.lock();
                connections.retain(|it| it.strong_count() > 0);
                connections.push(Arc::<Mutex<State<S>>>::downgrade(&this.state));
            }
        }
        Pin::new(&mut state.sender).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.state.lock().sender.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.state.lock().sender).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.state.lock().sender).poll_shutdown(context)
    }
}
