//! Non-blocking reads and writes on the underlying socket.

use std::io::{self, ErrorKind, IoSlice, Read, Write};

use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::TcpStream;

/// A socket in any registration state. Operations that would block return [`ErrorKind::WouldBlock`].
pub(crate) enum RawSocket<'a> {
    /// Registered with the runtime, which tracks readiness.
    Runtime(&'a TcpStream),
    /// Registered with the runtime, but accessed directly because the runtime may not have seen its readiness yet.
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
            Self::Runtime(stream) => stream.try_write(bytes),
            Self::Direct(_) => self.write_vectored(&[IoSlice::new(bytes)]),
            Self::Detached(stream) => stream.write(bytes),
        }
    }

    /// A plain vectored write to a closed socket raises SIGPIPE, which can terminate a host program that is not written
    /// in Rust.
    fn write_vectored(&mut self, pieces: &[IoSlice<'_>]) -> io::Result<usize> {
        let send = |socket: SockRef<'_>| crate::sys::send_vectored(socket, pieces);
        match self {
            Self::Direct(stream) => send(SockRef::from(*stream)),
            Self::Runtime(stream) => {
                stream.try_io(Interest::WRITABLE, || send(SockRef::from(*stream)))
            }
            Self::Detached(stream) => send(SockRef::from(&**stream)),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads available data into a buffer of `capacity` bytes. A short read clears the runtime's readiness flag, which
/// saves the next reader a futile system call. New data or the end of the stream sets the flag again.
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
