//! The interface of `unix.rs` for Windows, where a node listens only on TCP.

use std::io::{self, ErrorKind};
use std::os::windows::io::AsRawSocket;
use std::path::Path;

use socket2::{SockAddr, Socket};
use tokio::net::TcpStream;

use crate::sys::stream::OwnedFd;

#[derive(Debug)]
pub(super) enum SocketFile {}

pub(super) enum UnixAcceptor {}

impl UnixAcceptor {
    pub(super) fn new(_socket: Socket, _own_process_only: bool) -> io::Result<Self> {
        Err(unsupported())
    }

    pub(super) async fn accept(&self) -> io::Result<TcpStream> {
        match *self {}
    }
}

pub(super) fn describe(socket: &OwnedFd) -> String {
    format!("socket {}", socket.as_raw_socket())
}

pub(super) fn activated_sockets() -> io::Result<Vec<OwnedFd>> {
    Ok(Vec::new())
}

pub(super) fn bind_name(_name: &str) -> io::Result<Socket> {
    Err(unsupported())
}

pub(super) fn bind_file(_path: &Path) -> io::Result<(Socket, SocketFile)> {
    Err(unsupported())
}

pub(super) fn format_address(_address: &SockAddr) -> io::Result<String> {
    Err(unsupported())
}

fn unsupported() -> io::Error {
    let message = "Unix sockets are not supported on Windows; use HOST:PORT";
    io::Error::new(ErrorKind::Unsupported, message)
}
