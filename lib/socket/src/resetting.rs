//! A socket that can make its peer notice an incomplete response.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::Socket;

/// A socket that ends with a reset, even if the process dies, as long as a flag is set. The flag is read before each write.
#[derive(Debug)]
pub struct Resetting {
    socket: Socket,
    flag: Arc<AtomicBool>,
}

impl Resetting {
    /// Wraps a socket, and returns its flag.
    pub fn new(socket: Socket) -> (Self, Arc<AtomicBool>) {
        let flag = Arc::<AtomicBool>::default();
        let shared = Arc::clone(&flag);
        (Self { socket, flag }, shared)
    }

    /// See [`Socket::write_now`].
    pub fn write_now(&self, bytes: &[u8]) -> bool {
        self.socket.write_now(bytes)
    }

    fn output(&mut self) -> io::Result<Pin<&mut Socket>> {
        self.socket
            .set_reset_on_close(self.flag.load(Ordering::Relaxed))?;
        Ok(Pin::new(&mut self.socket))
    }
}

impl AsyncRead for Resetting {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(context, buffer)
    }
}

impl AsyncWrite for Resetting {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.output()?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.output()?.poll_write_vectored(context, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.output()?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.flag.load(Ordering::Relaxed) {
            // An orderly shutdown would end an incomplete response.
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        self.output()?.poll_shutdown(context)
    }
}
