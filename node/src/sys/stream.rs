//! Streams to and from other nodes and clients, whatever they are made of.
//!
//! A node knows one kind of stream, tokio's `TcpStream`. Of what makes it one it uses nothing that a Unix socket does not have as
//! well: it reads, writes, and shuts down. So a connected Unix socket, one end of a pair, or a socket that a host has made can be
//! [adopted](adopt) as one.

use std::io;
pub(crate) use std::os::fd::OwnedFd;

use socket2::{Socket, Type};
use tokio::net::TcpStream;

/// Takes a connected stream socket, TCP or Unix, that somebody else has made. To be called inside the runtime that is to serve it.
pub(crate) fn adopt(socket: OwnedFd) -> io::Result<TcpStream> {
    let socket = Socket::from(socket);
    if socket.r#type()? != Type::STREAM {
        let other = "it is a socket, but no stream";
        return Err(io::Error::new(io::ErrorKind::InvalidInput, other));
    }
    socket.set_cloexec(true)?;
    socket.set_nonblocking(true)?;
    enroll(socket.into())
}

/// The same for one that was made here, does not block, and does not outlive the process.
pub(crate) fn enroll(socket: OwnedFd) -> io::Result<TcpStream> {
    let stream = TcpStream::from_std(socket.into())?;
    hurry(&stream);
    Ok(stream)
}

/// Has small messages sent at once.
pub(crate) fn hurry(stream: &TcpStream) {
    // A Unix socket has no such option, and does so anyhow.
    drop(stream.set_nodelay(true));
}
