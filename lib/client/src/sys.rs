//! Operating-system-specific calls: Unix domain sockets.

use std::io;
use std::os::fd::OwnedFd;

use tokio::net::{TcpStream, UnixStream};

/// Connects to a Unix socket. A leading NUL in `path` selects the abstract namespace.
///
/// The socket is returned as a `TcpStream`, because both kinds are read and written in the same way.
pub(crate) async fn connect_unix(path: &str) -> io::Result<TcpStream> {
    let stream = UnixStream::connect(path).await?.into_std()?;
    TcpStream::from_std(OwnedFd::from(stream).into())
}
