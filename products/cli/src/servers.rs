//! Connection options shared by all commands: server addresses, TLS and authentication.

use std::io::IsTerminal;
use std::path::PathBuf;
use std::sync::OnceLock;

use clap::Args;
use ferrolite_client::{Builder, Certificates};

use crate::users::read_hidden;
use crate::{Error, Result};

/// The environment variable with the password of `--user`. An argument would be visible in the process list.
const PASSWORD: &str = "FERROLITE_PASSWORD";
/// The environment variable with a token, which identifies its user.
const TOKEN: &str = "FERROLITE_TOKEN";

/// The servers to ask for the leader.
#[derive(Debug, Clone, Default, Args)]
pub struct Servers {
    /// Node addresses, as HOST:PORT or unix:PATH; one reachable node is enough to find the leader
    #[arg(
        long = "servers",
        short = 's',
        env = "FERROLITE_SERVERS",
        value_name = "HOST:PORT,…",
        value_delimiter = ',',
        default_value = "127.0.0.1:9001",
        value_parser = parse_server
    )]
    pub addresses: Vec<String>,
    /// How to get in.
    #[command(flatten)]
    pub access: Access,
}

impl Servers {
    /// Returns a client builder for these servers.
    pub(crate) fn builder(&self) -> Result<Builder> {
        Ok(self.access.builder()?.servers(&self.addresses))
    }
}

/// Whom to believe, and what to show of oneself. By default connections are in clear text.
#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub struct Access {
    /// Enable TLS and trust the CA or node certificates in this PEM file
    #[arg(long, env = "FERROLITE_TLS_CA", value_name = "FILE")]
    pub tls_ca: Option<PathBuf>,
    /// Client certificate for mutual TLS, in PEM format
    #[arg(long, env = "FERROLITE_TLS_CERT", value_name = "FILE", requires_all = ["tls_ca", "tls_key"])]
    pub tls_cert: Option<PathBuf>,
    /// Private key for --tls-cert, in PEM format
    #[arg(
        long,
        env = "FERROLITE_TLS_KEY",
        value_name = "FILE",
        requires = "tls_cert"
    )]
    pub tls_key: Option<PathBuf>,
    /// User to authenticate as; the password is read from FERROLITE_PASSWORD or prompted for. Not needed with
    /// a token, a client string or the cluster secret in FERROLITE_TOKEN
    #[arg(long, env = "FERROLITE_USER", value_name = "NAME")]
    pub user: Option<String>,
}

impl Access {
    /// Returns the token, client string or cluster secret from the environment.
    #[must_use]
    pub fn token(&self) -> Option<String> {
        let token = std::env::var(TOKEN)
            .ok()
            .filter(|token| !token.is_empty())?;
        Some(token.trim_start_matches('\u{feff}').trim().to_owned())
    }

    /// Returns a client builder with these TLS and login settings.
    ///
    /// # Errors
    /// Fails if a user is named and no password is available.
    pub fn builder(&self) -> Result<Builder> {
        let mut builder = Builder::default();
        match (&self.tls_ca, &self.tls_cert, &self.tls_key) {
            (Some(trusted), Some(certificate), Some(key)) => {
                builder = builder.certificates(Certificates {
                    certificate: certificate.clone(),
                    key: key.clone(),
                    trusted: trusted.clone(),
                });
            }
            (Some(trusted), ..) => builder = builder.trusted(trusted),
            _ => {}
        }
        let secret = |name| std::env::var(name).ok().filter(|secret| !secret.is_empty());
        match (&self.user, secret(PASSWORD), self.token()) {
            (Some(name), Some(password), _) => Ok(builder.user(name, password)),
            (_, _, Some(token)) => Ok(builder.token(token)),
            (Some(name), None, None) if std::io::stdin().is_terminal() => {
                // Some commands connect more than once.
                static TYPED: OnceLock<String> = OnceLock::new();
                let password = match TYPED.get() {
                    Some(password) => password.clone(),
                    None => {
                        let typed = read_hidden(&format!("Password for {name}: "))?;
                        TYPED.get_or_init(|| typed).clone()
                    }
                };
                Ok(builder.user(name, password))
            }
            (Some(name), None, None) => Err(Error::advised(
                format!("no password was given for {name}"),
                format!("set the environment variable {PASSWORD}"),
            )),
            (None, ..) => Ok(builder),
        }
    }
}

/// Validates a server address, which may name a Unix socket.
fn parse_server(text: &str) -> Result<String, String> {
    let text = text.trim();
    match (text.strip_prefix("unix:"), text.strip_prefix('@')) {
        (Some(path), _) if !path.is_empty() => {
            Ok(format!("unix:{}", ferrolite_text::expand::home_in(path)?))
        }
        (_, Some(name)) if !name.is_empty() => Ok(text.to_owned()),
        _ => parse_address(text),
    }
}

/// Checks that an address names a host and a port.
pub(crate) fn parse_address(text: &str) -> Result<String, String> {
    let text = text.trim();
    let wrong = |what: &str| {
        format!("{what}; expected HOST:PORT, for example 127.0.0.1:9001 or [::1]:9001")
    };
    if text.contains(char::is_whitespace) {
        return Err(wrong("separate multiple addresses with commas"));
    }
    if let Some((scheme, _)) = text.split_once("://") {
        return Err(wrong(&format!(
            "an address must not start with {scheme}://"
        )));
    }
    let Some((host, port)) = text.rsplit_once(':') else {
        return Err(wrong("the port is missing"));
    };
    if host.is_empty() {
        return Err(wrong("the host is missing"));
    }
    if host.contains(':') && !(host.starts_with('[') && host.ends_with(']')) {
        return Err(wrong("an IPv6 address must be enclosed in brackets"));
    }
    match port.parse::<u16>() {
        Ok(1..) => Ok(text.to_owned()),
        _ => Err(wrong("the port is not a number from 1 to 65535")),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Command {
        #[command(flatten)]
        servers: Servers,
    }

    /// Incomplete TLS options are rejected instead of falling back to plaintext, and no option accepts a password.
    #[test]
    fn ways_to_get_in() {
        let parse = |words: &str| Command::try_parse_from(format!("x {words}").trim().split(' '));
        for good in [
            "",
            "--tls-ca ca.pem",
            "--tls-ca ca.pem --tls-cert cert.pem --tls-key key.pem",
        ] {
            let access = parse(good).unwrap().servers.access;
            assert!(access.builder().is_ok());
        }
        for bad in [
            "--tls-cert cert.pem",
            "--tls-ca ca.pem --tls-cert cert.pem",
            "--tls-ca ca.pem --tls-key key.pem",
            "--password secret",
        ] {
            parse(bad).unwrap_err();
        }
    }

    /// A mistyped address gets a specific message instead of a name resolution error.
    #[test]
    fn addresses_are_checked() {
        for good in ["127.0.0.1:9001", " db.example:1 ", "[::1]:9001"] {
            assert!(parse_address(good).is_ok(), "{good}");
        }
        for bad in [
            "",
            "localhost",
            ":9001",
            "host:",
            "host:0",
            "host:70000",
            "::1:9001",
            "unix:/run/node.sock",
        ] {
            assert!(parse_address(bad).is_err(), "{bad}");
        }
        for good in ["unix:/run/node.sock", "@node", "[::1]:9001"] {
            assert!(parse_server(good).is_ok(), "{good}");
        }
        for (bad, reason) in [
            ("a:1 b:1", "with commas"),
            ("http://a:1", "must not start with http://"),
            ("unix:", "port"),
        ] {
            assert!(parse_server(bad).unwrap_err().contains(reason), "{bad}");
        }
    }
}
