//! A connection to another member that fails once the member's certificate is no longer trusted.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use ferrolite_socket::Socket;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// See the [module](self).
pub(crate) struct Watched {
    socket: Socket,
    /// Completes when trust ends, and is `None` from then on.
    distrust: Option<Pin<Box<dyn Future<Output = ()> + Send>>>,
}

impl Watched {
    pub(super) fn new(socket: Socket, distrust: impl Future<Output = ()> + Send + 'static) -> Self {
        Self {
            socket,
            distrust: Some(Box::pin(distrust)),
        }
    }

    fn trusted(&mut self, cx: &mut Context<'_>) -> io::Result<Pin<&mut Socket>> {
        self.distrust
            .take_if(|distrust| distrust.as_mut().poll(cx).is_ready());
        match self.distrust {
            Some(_) => Ok(Pin::new(&mut self.socket)),
            None => Err(io::Error::other("its certificate is no longer trusted")),
        }
    }
}

impl AsyncRead for Watched {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.trusted(cx)?.poll_read(cx, buffer)
    }
}

impl AsyncWrite for Watched {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.trusted(cx)?.poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.trusted(cx)?.poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.trusted(cx)?.poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(cx)
    }
}
