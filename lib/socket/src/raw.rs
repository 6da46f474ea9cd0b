//! The system's side of a socket: reads and writes that never wait.

use std::io::{self, ErrorKind, IoSlice, Read, Write};

use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// A socket, wherever it is. Whoever would have to wait gets [`ErrorKind::WouldBlock`].
pub(crate) enum RawSocket<'a> {
    /// With the runtime, which says when there is more.
    Runtime(&'a TcpStream),
    /// With the runtime, which may not have noticed yet what has arrived.
    Direct(&'a TcpStream),
    Detached(&'a mut std::net::TcpStream),
}

impl Read for RawSocket<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match self {
            Self::Runtime(stream) => {
                read_available(stream, into.len(), || stream.try_read(&mut *into))
            }
            Self::Direct(stream) => (&*SockRef::from(*stream)).read(into),
            Self::Detached(stream) => stream.read(into),
        }
    }
}

impl Write for RawSocket<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Runtime(stream) | Self::Direct(stream) => stream.try_write(bytes),
            Self::Detached(stream) => stream.write(bytes),
        }
    }

    /// An ordinary vectored write to a socket whose other end has gone sends this process a SIGPIPE, by which a host that is not
    /// written in Rust may end.
    fn write_vectored(&mut self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        let send = |socket: SockRef<'_>| crate::sys::send_vectored(socket, pieces);
        match self {
            Self::Runtime(stream) | Self::Direct(stream) => {
                stream.try_io(Interest::WRITABLE, || send(SockRef::from(*stream)))
            }
            Self::Detached(stream) => send(SockRef::from(&**stream)),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads what has arrived, for which there is so much `room`. If that was all, the runtime is told that there is nothing more, so that
/// whoever reads next need not ask the system in vain before it waits: whatever comes later, and the end, makes the runtime try again.
pub(crate) fn read_available(
    stream: &TcpStream,
    capacity: usize,
    read: impl FnOnce() -> io::Result<usize>,
) -> io::Result<usize> {
    let mut drained = None;
    let read = stream.try_io(Interest::READABLE, || match read() {
        Ok(len) if len > 0 && len < capacity => {
            drained = Some(len);
            Err(ErrorKind::WouldBlock.into())
        }
        other => other,
    });
    drained.map_or(read, Ok)
}
