//! The TLS settings of a build without TLS. Credentials cannot exist, so every connection is plaintext.

use std::io;
use std::sync::Arc;

use ferrolite_socket::Socket;
use tokio::net::TcpStream;

use crate::Result;

#[derive(Debug)]
pub(crate) enum ClientCredentials {}

#[derive(Debug, Clone, Default)]
pub(crate) struct Encryption;

impl Encryption {
    pub(crate) fn credentials(&self) -> Result<Option<Arc<ClientCredentials>>> {
        Ok(None)
    }
}

pub(super) fn of_string(_: &str) -> Result<Arc<ClientCredentials>> {
    Err(crate::Error::Misuse(
        "a client string or a cluster secret requires the feature `tls`",
    ))
}

pub(crate) fn secure_socket(
    _: TcpStream,
    credentials: &ClientCredentials,
    _: &str,
) -> io::Result<Socket> {
    match *credentials {}
}

pub(crate) fn explain(_: &io::Error) -> Option<String> {
    None
}
