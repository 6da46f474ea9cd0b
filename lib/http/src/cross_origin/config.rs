//! The configuration of browser access: trusted origins and host names.

use std::net::{Ipv4Addr, Ipv6Addr};

/// The origins whose pages may use a node, and additional host names under which browsers may reach it.
#[derive(Debug, Clone, Default)]
pub struct Browsers {
    /// Serialized as in an `Origin` header, or `*`.
    origins: Vec<String>,
    /// In lowercase, without a port.
    hosts: Vec<String>,
}

impl Browsers {
    /// Validates origins such as `https://app.example` or `*`, and host names such as `db.example`.
    ///
    /// # Errors
    /// A message that names the first invalid entry.
    pub fn new(origins: &[String], hosts: &[String]) -> Result<Self, String> {
        let origins = origins.iter().map(|text| {
            origin(text.trim()).ok_or_else(|| {
                format!(
                    "invalid allowed origin {text:?}: expected SCHEME://HOST or SCHEME://HOST:PORT, such as https://app.example, or *"
                )
            })
        });
        let hosts = hosts.iter().map(|text| {
            let parsed = authority(text.trim()).map(|(host, _)| host_name(&host));
            parsed.ok_or_else(|| {
                format!("invalid allowed host {text:?}: expected a host name, such as db.example")
            })
        });
        Ok(Self {
            origins: origins.collect::<Result<_, _>>()?,
            hosts: hosts.collect::<Result<_, _>>()?,
        })
    }

    pub(crate) fn add_origin(&mut self, origin: &str) {
        self.origins.push(origin.to_owned());
    }

    pub(crate) fn has_origins(&self) -> bool {
        !self.origins.is_empty()
    }

    /// Whether an origin is listed by name, or with `*` whether the wildcard is.
    pub(crate) fn lists(&self, origin: &str) -> bool {
        self.origins.iter().any(|listed| listed == origin)
    }

    /// Whether a host name is listed, by itself or as part of a trusted origin.
    pub(crate) fn trusts_host(&self, name: &str) -> bool {
        let mut origins = self.origins.iter().filter_map(|url| authority_of(url));
        self.hosts.iter().any(|host| host == name) || origins.any(|host| host_name(host) == name)
    }
}

/// The host and port of a URL.
pub(crate) fn authority_of(url: &str) -> Option<&str> {
    url.split_once("://")?.1.split(['/', '?', '#']).next()
}

/// The host of `HOST` or `HOST:PORT`, in lowercase and without a trailing dot.
pub(crate) fn host_name(authority: &str) -> String {
    let host = split_port(authority).0;
    host.trim_end_matches('.').to_ascii_lowercase()
}

/// Whether a host is an IP address, which DNS cannot rebind.
pub(crate) fn is_address(host: &str) -> bool {
    host.parse::<Ipv4Addr>().is_ok() || ipv6(host).is_some()
}

/// Whether browsers treat a host as the local machine.
pub(crate) fn is_loopback(host: &str) -> bool {
    host == "localhost"
        || host.ends_with(".localhost")
        || host.parse::<Ipv4Addr>().is_ok_and(|ip| ip.is_loopback())
        || ipv6(host).is_some_and(|ip| ip.is_loopback())
}

fn ipv6(host: &str) -> Option<Ipv6Addr> {
    host.strip_prefix('[')?.strip_suffix(']')?.parse().ok()
}

fn split_port(authority: &str) -> (&str, Option<&str>) {
    match authority.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
        _ => (authority, None),
    }
}

/// Parses `HOST` or `HOST:PORT`.
pub(crate) fn authority(text: &str) -> Option<(String, Option<u16>)> {
    let (host, port) = split_port(text);
    let port = port.map(str::parse).transpose().ok()?;
    if let Some(ip) = ipv6(host) {
        return Some((format!("[{ip}]"), port));
    }
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    let is_name = !host.is_empty() && !host.starts_with('.') && host.bytes().all(is_allowed);
    is_name.then(|| (host.to_ascii_lowercase(), port))
}

/// An origin as browsers serialize it: in lowercase and without the default port.
fn origin(text: &str) -> Option<String> {
    if text == "*" {
        return Some(text.to_owned());
    }
    let (scheme, rest) = text.split_once("://")?;
    let scheme = scheme.to_ascii_lowercase();
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte);
    if scheme.is_empty() || !scheme.bytes().all(is_allowed) {
        return None;
    }
    let (host, port) = authority(rest.strip_suffix('/').unwrap_or(rest))?;
    Some(match (&*scheme, port) {
        (_, None) | ("http", Some(80)) | ("https", Some(443)) => format!("{scheme}://{host}"),
        (_, Some(port)) => format!("{scheme}://{host}:{port}"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Origins are normalized to the form that browsers send, and entries that could never match are rejected.
    #[test]
    fn validation() {
        for (text, expected) in [
            ("HTTPS://App.Example:443/", "https://app.example"),
            ("http://localhost:5173", "http://localhost:5173"),
            ("http://[0::1]:80", "http://[::1]"),
            ("capacitor://localhost", "capacitor://localhost"),
        ] {
            assert_eq!(origin(text).as_deref(), Some(expected));
        }
        for text in [
            "",
            "null",
            "app.example",
            "://app.example",
            "https://",
            "https://*.example",
            "https://app.example/page",
            "https://me@app.example",
            "https://app.example:x",
        ] {
            assert!(Browsers::new(&[text.to_owned()], &[]).is_err(), "{text}");
        }
        for text in ["", "*", ".example", "http://db.example", "a b"] {
            assert!(Browsers::new(&[], &[text.to_owned()]).is_err(), "{text}");
        }
    }
}
