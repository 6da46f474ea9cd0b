//! Connection establishment over TCP or Unix sockets.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use tokio::net::{TcpStream, lookup_host};
use tokio::task::JoinSet;
use tokio::time::timeout;

/// The address prefix of a Unix socket in the file system.
pub(crate) const UNIX_PREFIX: &str = "unix:";
/// The delay before the next IP address of a host is tried in parallel.
const STAGGER: Duration = Duration::from_millis(250);

/// Whether an address names a Unix socket, which is meaningful only on this machine.
pub(crate) fn is_local(address: &str) -> bool {
    address.starts_with(UNIX_PREFIX) || address.starts_with('@')
}

/// Connects to `HOST:PORT`, `unix:PATH` or `@NAME`, an abstract Unix socket. A host name is resolved on every call.
pub(crate) async fn dial(address: &str) -> io::Result<TcpStream> {
    if !is_local(address) {
        let stream = connect_to_any(lookup_host(address).await?).await?;
        stream.set_nodelay(true)?;
        return Ok(stream);
    }
    let path = match address.strip_prefix(UNIX_PREFIX) {
        Some(path) => path.to_owned(),
        None => address.replacen('@', "\0", 1),
    };
    crate::sys::connect_unix(&path).await
}

/// Returns the first connection that succeeds, so that an address that drops packets does not hide the others.
async fn connect_to_any(mut addresses: impl Iterator<Item = SocketAddr>) -> io::Result<TcpStream> {
    let mut attempts = JoinSet::new();
    let mut failure = io::Error::new(io::ErrorKind::NotFound, "the host has no IP address");
    loop {
        if let Some(address) = addresses.next() {
            attempts.spawn(TcpStream::connect(address));
        }
        match timeout(STAGGER, attempts.join_next()).await {
            Ok(Some(Ok(Ok(stream)))) => return Ok(stream),
            Ok(Some(Ok(Err(error)))) => failure = error,
            Ok(Some(Err(error))) => failure = error.into(),
            Ok(None) => return Err(failure),
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use tokio::net::{TcpListener, TcpSocket};

    /// A listener whose backlog is full drops connection attempts, like a host that has vanished.
    #[tokio::test]
    async fn a_silent_address_does_not_hide_the_next() {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let silent = socket.listen(0).unwrap();
        let silent = silent.local_addr().unwrap();
        let mut backlog = Vec::new();
        while let Ok(stream) = timeout(STAGGER, TcpStream::connect(silent)).await {
            backlog.push(stream.unwrap());
        }
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let working = listener.local_addr().unwrap();
        let stream = connect_to_any([silent, working].into_iter()).await.unwrap();
        assert_eq!(stream.peer_addr().unwrap(), working);
    }
}
