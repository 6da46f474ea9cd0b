//! Operating-system-specific calls: Unix domain sockets.

use std::io::{self, ErrorKind};
#[cfg(unix)]
use std::os::fd::OwnedFd;

use tokio::net::TcpStream;

/// Connects to a Unix socket. A leading NUL in `path` selects the abstract namespace.
///
/// The socket is returned as a `TcpStream`, because both kinds are read and written in the same way.
#[cfg(unix)]
pub(crate) async fn connect_unix(path: &str) -> io::Result<TcpStream> {
    if path.starts_with('\0') && !cfg!(any(target_os = "linux", target_os = "android")) {
        let message = "abstract sockets exist only on Linux; use unix:PATH";
        return Err(io::Error::new(ErrorKind::Unsupported, message));
    }
    let stream = tokio::net::UnixStream::connect(path).await?.into_std()?;
    TcpStream::from_std(OwnedFd::from(stream).into())
}

#[cfg(windows)]
pub(crate) async fn connect_unix(_path: &str) -> io::Result<TcpStream> {
    let message = "Unix sockets are not supported on Windows; use HOST:PORT";
    Err(io::Error::new(ErrorKind::Unsupported, message))
}
