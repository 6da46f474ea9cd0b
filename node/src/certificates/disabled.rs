//! Replaces the certificates in builds without the `tls` feature.
//!
//! The node behaves like one that was started without certificates: it answers a handshake with an alert.

mod secured;

use std::future::Pending;
use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use ferrolite_client::Builder;
use ferrolite_consensus::NodeId;
use ferrolite_socket::Socket;
use ferrolite_wire::Secret;
use tokio::net::TcpStream;

use self::secured::Secured;
use crate::error::Error;
use crate::options::Options;

/// A TLS `handshake_failure` alert.
pub(crate) const NO_TLS: [u8; 7] = [0x15, 3, 3, 0, 2, 2, 40];

/// The protocol of an incoming connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DetectedProtocol {
    Tls,
    Http,
    Clear,
}

impl DetectedProtocol {
    pub(crate) fn of(first: u8) -> Self {
        match first {
            0x16 => Self::Tls,
            b'A'..=b'Z' => Self::Http,
            _ => Self::Clear,
        }
    }
}

/// Certificates cannot be configured.
#[derive(Debug, Clone)]
pub(crate) enum CertificateSource {}

#[derive(Debug)]
pub(crate) enum Certificates {}

#[derive(Debug)]
pub(crate) enum WatchGuard {}

#[derive(Debug, Clone)]
pub(crate) struct Details {
    pub(crate) name: Option<String>,
}

impl Certificates {
    /// Rejects the options that only TLS can enforce.
    pub(crate) fn read(
        _: Option<CertificateSource>,
        _: bool,
        _: &str,
        options: &Options,
    ) -> Result<Option<Arc<Self>>, Error> {
        if options.revoked_certificates.is_some() || !options.node_names.is_empty() {
            let message =
                "node names and revoked certificates require the `tls` feature of ferrolite-node";
            return Err(Error::Options(message.to_owned()));
        }
        Ok(None)
    }

    pub(crate) async fn accept(
        &self,
        _: TcpStream,
        _: Duration,
        _: impl Fn(),
    ) -> io::Result<Option<Secured>> {
        match *self {}
    }

    pub(crate) async fn connect(&self, _: TcpStream, _: &str) -> io::Result<Option<Socket>> {
        match *self {}
    }

    pub(crate) fn observe(&self, _: NodeId, _: &Socket) {
        match *self {}
    }

    pub(crate) fn is_node_name(&self, _: &str, _: impl Fn(NodeId) -> bool) -> bool {
        match *self {}
    }

    pub(crate) fn expiry(&self) -> SystemTime {
        match *self {}
    }

    pub(crate) fn generation(&self) -> u64 {
        match *self {}
    }

    pub(crate) fn are_required(&self) -> bool {
        match *self {}
    }

    pub(crate) fn distrust(&self, _: &Socket, _: &str, _: u64) -> Pending<()> {
        match *self {}
    }

    pub(crate) async fn keep(self: Arc<Self>) {
        match *self {}
    }

    pub(crate) fn look(&self) {
        match *self {}
    }
}

pub(crate) fn has_certificate(_: &Socket) -> bool {
    false
}

pub(crate) fn explain_tls_error(error: io::Error) -> io::Error {
    error
}

/// Returns the client configuration with which this node connects to other nodes.
pub(crate) fn client_builders(
    _: Option<&Arc<Certificates>>,
    login: Option<&(String, Secret)>,
) -> Vec<Builder> {
    vec![match login {
        Some((name, Secret(secret))) => Builder::default().user(name, secret),
        None => Builder::default(),
    }]
}
