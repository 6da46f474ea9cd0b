//! An HTTP/1.1 client with a connection pool, for object stores and webhooks.
//!
//! A request that fails on a pooled connection is repeated once on a new connection, so requests must be idempotent.
//!
//! Timeouts measure inactivity, not duration: a transfer continues for as long as bytes move. An inactive connection is
//! closed, and every new connection resolves the host name again. Timers run only during a request.
//!
//! The pool of `hyper-util` cannot close a connection whose write is blocked: an upload that has timed out keeps its socket and
//! its memory, and may complete later.

mod connection;
mod dial;
#[cfg(test)]
pub(crate) mod loopback;
mod proxy;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use ferrolite_tls::ClientCredentials;
use ferrolite_tls::rustls::pki_types::CertificateDer;
use ferrolite_tls::rustls::pki_types::pem::PemObject;
use http_body_util::Full;
use hyper::{HeaderMap, Request, StatusCode};
use parking_lot::Mutex;

use crate::Error;
use connection::Connection;
pub(crate) use proxy::{Proxies, Proxy};

/// A request body, held in memory.
pub type Body = Full<Bytes>;

/// A connection that moves no bytes for this long is closed.
const INACTIVITY_TIMEOUT: Duration = Duration::from_secs(10);
/// The wait for a response grows up to this limit for a server that accepts connections but responds slowly.
const MAX_RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// A connection that was idle for longer is not reused: a firewall may have dropped it.
const MAX_IDLE_TIME: Duration = Duration::from_secs(30);
const MAX_IDLE_CONNECTIONS: usize = 16;

/// The HTTP client. See the [module documentation](self).
#[derive(Debug)]
pub struct Connections {
    credentials: Option<ClientCredentials>,
    proxies: Proxies,
    idle: Mutex<Vec<(String, Connection)>>,
    response_timeout: Mutex<Duration>,
}

/// A complete response.
#[derive(Debug)]
pub struct Response {
    /// The status code.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// The body.
    pub body: Bytes,
}

/// Why a request has no response.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Fault {
    #[error("no response for {} s", .0.as_secs())]
    NoResponse(Duration),
    #[error("the response is larger than {0} bytes")]
    TooLarge(usize),
    #[error("{0}")]
    Connection(String),
}

impl Connections {
    /// Creates a client that uses TLS if `is_secure`. `trusted` is a file of CA certificates that replace those of the
    /// system.
    ///
    /// # Errors
    /// Returns [`Error::Setting`] if no CA certificates can be loaded.
    pub fn new(is_secure: bool, trusted: Option<PathBuf>) -> Result<Self, Error> {
        let credentials = match trusted {
            _ if !is_secure => None,
            Some(path) => {
                let read = ClientCredentials::without_certificate(path);
                Some(read.map_err(|error| Error::setting("ca", error.to_string()))?)
            }
            None => Some(trusting(rustls_native_certs::load_native_certs().certs)?),
        };
        Ok(Self::with_optional(credentials))
    }

    /// A client that uses TLS with the given credentials, which may include a client certificate.
    #[must_use]
    pub fn with(credentials: ClientCredentials) -> Self {
        Self::with_optional(Some(credentials))
    }

    /// A client that uses TLS and trusts the CA certificates in a file in addition to those of the system.
    pub(crate) fn with_additional_ca(path: &Path) -> Result<Self, Error> {
        let pem = ferrolite_text::read_bytes(path).map_err(|error| {
            Error::setting("ca", format!("cannot read {}: {error}", path.display()))
        })?;
        let pem = ferrolite_tls::normalize_pem(&pem);
        let mut authorities = rustls_native_certs::load_native_certs().certs;
        authorities.extend(CertificateDer::pem_slice_iter(&pem).flatten());
        Ok(Self::with(trusting(authorities)?))
    }

    fn with_optional(credentials: Option<ClientCredentials>) -> Self {
        Self {
            credentials,
            proxies: Proxies::default(),
            idle: Mutex::default(),
            response_timeout: Mutex::new(INACTIVITY_TIMEOUT),
        }
    }

    /// Routes requests through proxies.
    pub(crate) fn through(self, proxies: Proxies) -> Self {
        Self { proxies, ..self }
    }

    /// Sends a request to `HOST` or `HOST:PORT` and returns the response, whose body may have up to `limit` bytes. The
    /// request's URI is a path, and the caller sets the `Host` header.
    ///
    /// # Errors
    /// Returns the reason, without the server's name, if the connection fails or times out, or if the response is too
    /// large.
    pub async fn exchange(
        &self,
        host: &str,
        request: Request<Body>,
        limit: usize,
    ) -> Result<Response, String> {
        let response = self.send(host, request, limit).await;
        response.map_err(|fault| fault.to_string())
    }

    /// Like [`Self::exchange`], but returns the status as soon as it arrives. The body is discarded, even if it is large, truncated
    /// or endless.
    ///
    /// # Errors
    /// Returns the reason, without the server's name, if the connection fails or times out before the status arrives.
    pub async fn status(&self, host: &str, request: Request<Body>) -> Result<StatusCode, String> {
        let response = self.transmit(host, request, None).await;
        Ok(response.map_err(|fault| fault.to_string())?.status)
    }

    /// [`Self::exchange`] with a typed error.
    pub(crate) async fn send(
        &self,
        host: &str,
        request: Request<Body>,
        limit: usize,
    ) -> Result<Response, Fault> {
        self.transmit(host, request, Some(limit)).await
    }

    /// Without a `limit`, the response's body is discarded.
    async fn transmit(
        &self,
        host: &str,
        mut request: Request<Body>,
        limit: Option<usize>,
    ) -> Result<Response, Fault> {
        let tls = self.credentials.as_ref();
        let address = with_port(host, if tls.is_some() { 443 } else { 80 });
        let proxy = self.proxies.select(tls.is_some(), &address);
        if let (Some(proxy), None) = (proxy, tls) {
            proxy.prepare(host, &mut request)?;
        }
        if let Some(pooled) = self.take_idle(host) {
            match self.send_on(pooled, host, request.clone(), limit).await {
                // The other pooled connections probably share the fault.
                Err(Fault::NoResponse(_) | Fault::Connection(_)) => {
                    self.idle.lock().retain(|(other, _)| other != host);
                }
                result => return result,
            }
        }
        let socket = dial::connect(&address, proxy, tls).await;
        let connection = Connection::start(socket.map_err(Fault::Connection)?).await?;
        let result = self.send_on(connection, host, request, limit).await;
        if let Err(Fault::NoResponse(_)) = result {
            // The server accepted a new connection, so it may only be slow.
            let mut timeout = self.response_timeout.lock();
            *timeout = MAX_RESPONSE_TIMEOUT.min(*timeout * 2);
        }
        result
    }

    /// Returns the connection to the pool on success. Failure or cancellation closes it.
    async fn send_on(
        &self,
        mut connection: Connection,
        host: &str,
        request: Request<Body>,
        limit: Option<usize>,
    ) -> Result<Response, Fault> {
        let timeout = *self.response_timeout.lock();
        let (response, latency) = connection.send(request, timeout, limit).await?;
        let needed = (latency * 2).max(timeout * 3 / 4);
        *self.response_timeout.lock() = needed.clamp(INACTIVITY_TIMEOUT, MAX_RESPONSE_TIMEOUT);
        let mut idle = self.idle.lock();
        if idle.len() < MAX_IDLE_CONNECTIONS {
            idle.push((host.to_owned(), connection));
        }
        Ok(response)
    }

    fn take_idle(&self, host: &str) -> Option<Connection> {
        let mut idle = self.idle.lock();
        idle.retain(|(_, pooled)| !pooled.is_closed() && pooled.idle_time() < MAX_IDLE_TIME);
        let newest = idle
            .iter()
            .rposition(|(other, pooled)| other == host && pooled.is_ready())?;
        Some(idle.remove(newest).1)
    }
}

fn with_port(host: &str, default: u16) -> String {
    match host.rsplit_once(':') {
        Some((_, port)) if !port.ends_with(']') => host.to_owned(),
        _ => format!("{host}:{default}"),
    }
}

fn trusting(authorities: Vec<CertificateDer<'static>>) -> Result<ClientCredentials, Error> {
    let credentials = ClientCredentials::with_authorities(authorities);
    credentials.map_err(|_| {
        let why = "this system has no CA certificates: install its package ca-certificates, or specify a CA file";
        Error::setting("ca", why)
    })
}
