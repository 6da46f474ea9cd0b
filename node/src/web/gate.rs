//! Limits an HTTP connection until one of its requests is authenticated.
//!
//! Until then each request head has [`LOGIN_BYTES`] and [`LOGIN_TIMEOUT`], and a body is not read beyond those bytes. Public routes
//! such as `/readyz` stay within both. The gate is open from the start if the cluster needs no authentication, or if the connection
//! itself identifies a user.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::task::{Context, Poll, Waker, ready};

use ferrolite_socket::{Resetting, Socket};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;

use crate::users::{Caller, LOGIN_BYTES, LOGIN_TIMEOUT, Subject, Users};

const TOO_LARGE: &[u8] =
    b"HTTP/1.1 431 Request Header Fields Too Large\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
/// Maximum size of one read while the gate is closed.
const STEP_BYTES: usize = 4 << 10;

/// The client of an HTTP connection.
#[derive(Debug, Clone, Default)]
pub(crate) struct HttpCaller {
    pub(super) caller: Caller,
    /// None if the gate was open from the start.
    state: Option<Arc<Mutex<State>>>,
}

/// A connection behind the gate.
pub(crate) struct Gate {
    socket: Resetting,
    /// None once the gate is open.
    state: Option<Arc<Mutex<State>>>,
    /// See [`ferrolite_http::Server::serve_with_reset`].
    pub(super) reset: Arc<AtomicBool>,
    /// Counts the bytes that are written.
    written: Option<Arc<AtomicU64>>,
}

#[derive(Debug)]
struct State {
    is_open: bool,
    /// No request has reached the node yet.
    is_new: bool,
    /// Bytes that may still be read for the current request.
    left: usize,
    /// Line breaks in a row. The second one ends the head.
    line_breaks: u8,
    /// None while credentials are being checked, which is the node's time and not the client's.
    deadline: Option<Pin<Box<Sleep>>>,
    reader: Option<Waker>,
}

impl State {
    fn new() -> Self {
        Self {
            is_open: false,
            is_new: true,
            left: LOGIN_BYTES,
            line_breaks: 0,
            deadline: Some(Box::pin(tokio::time::sleep(LOGIN_TIMEOUT))),
            reader: None,
        }
    }

    fn has_head(&self) -> bool {
        self.line_breaks == 2
    }

    fn count(&mut self, bytes: &[u8]) {
        self.left = self.left.saturating_sub(bytes.len());
        for byte in bytes {
            match byte {
                _ if self.has_head() => return,
                b'\n' => self.line_breaks += 1,
                b'\r' => {}
                _ => self.line_breaks = 0,
            }
        }
    }
}

impl HttpCaller {
    /// The credentials of a request are being checked.
    pub(super) fn begin_check(&self) {
        if let Some(state) = &self.state {
            let mut state = state.lock();
            state.is_new = false;
            state.deadline = None;
        }
    }

    /// The check has ended. The gate opens if the sender has any rights; otherwise the limits start again for the next request.
    pub(super) fn end_check(&self, has_rights: bool) {
        let Some(state) = &self.state else {
            return;
        };
        let mut state = state.lock();
        let reader = state.reader.take();
        if has_rights {
            state.is_open = true;
        } else if !state.is_open {
            *state = State::new();
            state.is_new = false;
        }
        drop(state);
        if let Some(reader) = reader {
            reader.wake();
        }
    }
}

impl Gate {
    /// Puts a connection behind the gate. `received` has already been read from it.
    pub(crate) fn new(
        users: &Arc<Users>,
        received: &[u8],
        socket: Socket,
        caller: Caller,
        written: Option<Arc<AtomicU64>>,
    ) -> (Self, HttpCaller) {
        let is_open = Subject::of_connection(Arc::clone(users), &caller).is_admitted();
        let state = (!is_open).then(|| {
            let mut state = State::new();
            state.count(received);
            Arc::new(Mutex::new(state))
        });
        let (socket, reset) = Resetting::new(socket);
        let gate = Self {
            socket,
            state: state.clone(),
            reset,
            written,
        };
        (gate, HttpCaller { caller, state })
    }

    fn count(&self, result: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if let (Poll::Ready(Ok(bytes)), Some(written)) = (&result, &self.written) {
            written.fetch_add(*bytes as u64, Ordering::Relaxed);
        }
        result
    }

    fn poll_limited(
        &mut self,
        state: &mut State,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        state.reader = Some(context.waker().clone());
        if let Some(deadline) = &mut state.deadline
            && deadline.as_mut().poll(context).is_ready()
        {
            return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
        }
        if state.left == 0 {
            if state.has_head() || state.deadline.is_none() {
                // The rest is a body, which waits for the check.
                return Poll::Pending;
            }
            if state.is_new {
                // Best effort. After an earlier request this could interleave with its response.
                let _ = self.socket.write_now(TOO_LARGE);
            }
            let message = "the request head is too large for a client that has not logged in";
            return Poll::Ready(Err(io::Error::other(message)));
        }
        let room = state.left.min(STEP_BYTES).min(buffer.remaining());
        let mut part = ReadBuf::new(buffer.initialize_unfilled_to(room));
        ready!(Pin::new(&mut self.socket).poll_read(context, &mut part))?;
        let read = part.filled().len();
        state.count(part.filled());
        buffer.advance(read);
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for Gate {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if let Some(shared) = self.state.clone() {
            let mut state = shared.lock();
            if !state.is_open {
                return self.poll_limited(&mut state, context, buffer);
            }
            self.state = None;
        }
        Pin::new(&mut self.socket).poll_read(context, buffer)
    }
}

impl AsyncWrite for Gate {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.socket).poll_write(context, bytes);
        self.count(result)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let result = Pin::new(&mut self.socket).poll_write_vectored(context, pieces);
        self.count(result)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
