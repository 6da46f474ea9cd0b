//! HTTP proxies: selection by scheme and `NO_PROXY`, `CONNECT` tunnels for TLS, and forwarding of plain requests.

use std::fmt;
use std::io;
use std::net::IpAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hyper::Request;
use hyper::header::{HeaderValue, PROXY_AUTHORIZATION};
use percent_encoding::percent_decode_str;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use url::Url;

use super::{Body, Fault};

const MAX_HEADER_BYTES: usize = 16 << 10;

/// The proxies for each scheme. The default is a direct connection.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Proxies {
    pub(crate) http: Option<Proxy>,
    pub(crate) https: Option<Proxy>,
    /// Destinations that are reached directly, in the syntax of `NO_PROXY`.
    pub(crate) exceptions: String,
}

impl Proxies {
    /// The proxy for `HOST:PORT`, if any.
    pub(crate) fn select(&self, is_secure: bool, address: &str) -> Option<&Proxy> {
        let proxy = if is_secure { &self.https } else { &self.http }.as_ref()?;
        let (host, port) = split_port(address);
        // A proxy on another machine cannot reach this machine's loopback interface.
        if is_loopback(host) && !is_loopback(split_port(&proxy.address).0) {
            return None;
        }
        let mut exceptions = self.exceptions.split([',', ' ']);
        (!exceptions.any(|pattern| matches(pattern, host, port))).then_some(proxy)
    }
}

/// A proxy that is reached without TLS.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Proxy {
    address: String,
    authorization: Option<String>,
}

/// Omits the password.
impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proxy({})", self.address)
    }
}

impl Proxy {
    /// Parses `[http://][USER:PASSWORD@]HOST[:PORT]`.
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let url = match text.contains("://") {
            true => Url::parse(text),
            false => Url::parse(&format!("http://{text}")),
        };
        let url = url.ok().filter(|url| url.scheme() == "http")?;
        let authorization = (!url.username().is_empty()).then(|| {
            let login = format!("{}:{}", url.username(), url.password().unwrap_or_default());
            let login: Vec<u8> = percent_decode_str(&login).collect();
            format!("Basic {}", STANDARD.encode(login))
        });
        Some(Self {
            address: format!("{}:{}", url.host_str()?, url.port_or_known_default()?),
            authorization,
        })
    }

    pub(super) fn address(&self) -> &str {
        &self.address
    }

    /// Rewrites a plain HTTP request so that the proxy forwards it to `host`.
    pub(super) fn prepare(&self, host: &str, request: &mut Request<Body>) -> Result<(), Fault> {
        let uri = format!("http://{host}{}", request.uri()).parse();
        *request.uri_mut() = uri.map_err(|_| Fault::Connection("invalid URL".to_owned()))?;
        let authorization = self.authorization.as_deref().map(HeaderValue::from_str);
        if let Some(Ok(authorization)) = authorization {
            let headers = request.headers_mut();
            headers.insert(PROXY_AUTHORIZATION, authorization);
        }
        Ok(())
    }

    /// Turns a connection to the proxy into a tunnel to `HOST:PORT`. The `Tunnel` of `hyper-util` hides the status of a refusal.
    pub(super) async fn tunnel(&self, stream: &mut TcpStream, address: &str) -> io::Result<()> {
        let mut request = format!("CONNECT {address} HTTP/1.1\r\nHost: {address}\r\n");
        if let Some(authorization) = &self.authorization {
            request.push_str(&format!("Proxy-Authorization: {authorization}\r\n"));
        }
        request.push_str("\r\n");
        stream.write_all(request.as_bytes()).await?;
        // In TLS the client sends first, so nothing follows the headers yet.
        let mut head = Vec::new();
        while !head.windows(4).any(|bytes| bytes == b"\r\n\r\n") {
            if head.len() > MAX_HEADER_BYTES || stream.read_buf(&mut head).await? == 0 {
                return Err(io::Error::other("incomplete or oversized response"));
            }
        }
        let head = String::from_utf8_lossy(&head);
        let status = head.split_whitespace().nth(1);
        match status.and_then(|status| status.parse::<u16>().ok()) {
            Some(200..=299) => Ok(()),
            Some(407) => Err(io::Error::other(
                "status 407: check the user and password in the proxy URL",
            )),
            Some(status) => Err(io::Error::other(format!("status {status}"))),
            None => Err(io::Error::other("the response is not HTTP")),
        }
    }
}

/// Splits off an optional port and removes the brackets of an IPv6 address.
fn split_port(address: &str) -> (&str, Option<&str>) {
    let (host, port) = match address.rsplit_once(':') {
        Some((host, port)) if host.ends_with(']') || !host.contains(':') => (host, Some(port)),
        _ => (address, None),
    };
    (host.trim_matches(['[', ']']), port)
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// Whether one entry of `NO_PROXY` covers a destination: `*`, a CIDR range, or an IP address or domain with an optional port.
/// The `Matcher` of `hyper-util` knows neither ports nor `*.DOMAIN`, and its `*` covers no IP address.
fn matches(pattern: &str, host: &str, port: Option<&str>) -> bool {
    if let Some((network, bits)) = pattern.split_once('/') {
        return is_in_network(host, network, bits).unwrap_or(false);
    }
    let (name, only_port) = split_port(pattern);
    if only_port.is_some() && only_port != port {
        return false;
    }
    if name == "*" {
        return true;
    }
    if let Ok(ip) = host.parse::<IpAddr>() {
        return name.parse() == Ok(ip);
    }
    let domain = name.trim_matches(['*', '.']).to_ascii_lowercase();
    let host = host.trim_end_matches('.').to_ascii_lowercase();
    !domain.is_empty() && (host == domain || host.ends_with(&format!(".{domain}")))
}

fn is_in_network(host: &str, network: &str, bits: &str) -> Option<bool> {
    let common_bits = match (host.parse().ok()?, network.parse().ok()?) {
        (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
        (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
        _ => return None,
    };
    Some(common_bits >= bits.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selection() {
        for (exceptions, address, is_direct) in [
            ("", "s3.example.test:443", false),
            ("*", "s3.example.test:443", true),
            ("other.test, Example.test", "s3.example.test:443", true),
            (".example.test", "example.test:443", true),
            ("*.example.test", "s3.example.test:443", true),
            ("ample.test", "example.test:443", false),
            ("example.test:9000", "example.test:443", false),
            ("example.test:443", "example.test:443", true),
            ("192.0.2.0/25", "192.0.2.127:443", true),
            ("192.0.2.0/25", "192.0.2.128:443", false),
            ("2.1", "192.0.2.1:443", false),
            ("2001:db8::1", "[2001:db8::1]:443", true),
            ("2001:db8::/32", "[2001:db8::1]:443", true),
            ("", "localhost:443", true),
            ("", "[::1]:443", true),
        ] {
            let proxies = Proxies {
                http: None,
                https: Proxy::parse("user:hush@proxy.test:3128"),
                exceptions: exceptions.to_owned(),
            };
            let selected = proxies.select(true, address);
            assert_eq!(selected.is_none(), is_direct, "{exceptions} {address}");
            assert!(proxies.select(false, address).is_none());
            assert!(!format!("{proxies:?}").contains("hush"));
        }
        assert!(Proxy::parse("socks5://proxy.test").is_none());
    }
}
