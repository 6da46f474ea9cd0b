//! A minimal blocking client for requests from the library to its own node.

use std::io::{self, Read, Write};
use std::net::TcpStream;
use std::os::fd::OwnedFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixStream};

use bytes::BytesMut;
use ferrolite_wire::{ErrorCode, Header, Request, Response, Version, decode_response};

use crate::error::Error;

/// Makes the node at `address` transfer leadership to another voter, if it is the leader.
pub(crate) fn hand_over(address: &str) -> Result<(), Error> {
    let answer = call(address, &Request::Transfer { id: 0 });
    match answer.map_err(|error| Error::failed(format!("the node did not respond: {error}")))? {
        Response::Empty => Ok(()),
        Response::Failure { code, .. } if code == ErrorCode::IOERR_NOT_LEADER => Ok(()),
        Response::Failure { message, .. } => Err(Error::failed(message)),
        other => Err(Error::failed(format!(
            "unexpected response from the node: {}",
            other.name()
        ))),
    }
}

fn call(address: &str, request: &Request) -> io::Result<Response> {
    let mut stream = connect(address)?;
    let mut message = BytesMut::from(&Version::One.encode()[..]);
    request.encode(&mut message).map_err(io::Error::other)?;
    stream.write_all(&message)?;
    let mut header = [0; Header::LEN_BYTES];
    stream.read_exact(&mut header)?;
    let header = Header::decode(header);
    let mut body = Vec::new();
    stream
        .take(header.body_len_bytes())
        .read_to_end(&mut body)?;
    decode_response(header, body.into()).map_err(io::Error::other)
}

/// Connects to a [bind address](crate::bind_address). A Unix socket is wrapped in a `TcpStream`, because only
/// operations common to both are used.
fn connect(address: &str) -> io::Result<TcpStream> {
    let Some(name) = address.strip_prefix('@') else {
        return TcpStream::connect(address);
    };
    let address = SocketAddr::from_abstract_name(name)?;
    Ok(OwnedFd::from(UnixStream::connect_addr(&address)?).into())
}
