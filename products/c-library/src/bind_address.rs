//! Parsing of bind addresses in dqlite's syntax.

use std::net::{IpAddr, SocketAddr};

use crate::error::Error;

/// The default port.
const PORT: u16 = 8080;

/// Converts a dqlite bind address (`@NAME`, `IP:PORT` or `IP`) to the form that
/// [`Listener::bind`](ferrolite_node::Listener::bind) accepts. Host names are not resolved.
pub(crate) fn parse(given: &str) -> Result<String, Error> {
    if given.starts_with('@') {
        return Ok(given.to_owned());
    }
    if let Ok(address) = given.parse::<SocketAddr>() {
        return Ok(address.to_string());
    }
    let ip = given
        .strip_prefix('[')
        .and_then(|inner| inner.strip_suffix(']'))
        .unwrap_or(given);
    match ip.parse::<IpAddr>() {
        Ok(ip) => Ok(SocketAddr::new(ip, PORT).to_string()),
        Err(_) => Err(Error::misuse(format!(
            "a node cannot listen on \"{}\": expected IP:PORT, or @NAME for an abstract Unix socket",
            given.escape_debug()
        ))),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use super::*;

    /// The address forms that dqlite accepts are accepted, and others are rejected.
    #[test]
    fn addresses_are_those_of_dqlite() {
        for (given, meant) in [
            ("127.0.0.1:9001", "127.0.0.1:9001"),
            ("127.0.0.1", "127.0.0.1:8080"),
            ("[::1]:9001", "[::1]:9001"),
            ("[::1]", "[::1]:8080"),
            ("::1", "[::1]:8080"),
            ("@", "@"),
            ("@dqlite-1", "@dqlite-1"),
        ] {
            assert_eq!(parse(given).unwrap(), meant);
        }
        for wrong in [
            "",
            "1",
            "localhost:9001",
            "127.0.0.1:",
            "127.0.0.1:70000",
            ":9001",
            "a\nb",
        ] {
            let refused = parse(wrong).unwrap_err().to_string();
            assert!(
                refused.contains(&wrong.escape_debug().to_string()),
                "{refused}"
            );
        }
    }
}
