//! Closed unless opened: a node that other machines can reach needs a secret, certificates or the operator's explicit consent.

use std::net::SocketAddr;

use ferrolite_wire::Secret;

use super::NodeBuilder;
use crate::certificates::{SECRET_FILE, Setup};
use crate::environment::data_directory::DataDirectory;
use crate::error::Error;
use crate::storage::identity::is_data_directory;
use crate::sys::listener::Listener;

const INVITATION: &str = "ferrolite-invitation-";

/// Generates a cluster secret, as `ferrolite secret` does.
///
/// # Errors
/// Returns an error if the system's random number generator fails.
#[cfg(feature = "tls")]
pub fn new_secret() -> Result<String, Error> {
    Ok(ferrolite_tls::managed::JoinString::secret()?.expose())
}

fn servers(list: &str) -> Vec<String> {
    list.trim()
        .split_terminator(',')
        .map(str::to_owned)
        .collect()
}

impl NodeBuilder {
    /// Secures the cluster with a secret from `ferrolite secret`, or [joins](Self::join) it with an invitation from
    /// [`Client::invite`](crate::Client::invite). Connections then need TLS, and clients a login.
    ///
    /// The string only admits the node. From then on, the node is trusted by a key in its data directory, and needs no string.
    ///
    /// ```no_run
    /// # async fn example(invitation: &str) -> Result<(), Box<dyn std::error::Error>> {
    /// let node = ferrolite_node::Node::at("10.0.0.2:9001", "/var/lib/app").secret(invitation).start().await?;
    /// # Ok(())
    /// # }
    /// ```
    #[cfg(feature = "tls")]
    pub fn secret(mut self, string: impl Into<String>) -> Self {
        self.secret = Some(Secret(string.into()));
        self
    }

    /// Allows a node without a [secret](Self::secret) or [certificates](Self::certificates) to listen on a network address. Everyone who
    /// can reach it can then read and change all data, or at least pose as a node. It does not open a cluster that is secured.
    pub fn insecure(mut self) -> Self {
        self.is_insecure = true;
        self
    }

    /// Takes an invitation out of the servers to join, and the servers out of a secret or an invitation.
    pub(super) fn resolve_strings(mut self) -> Self {
        // The environment may have the secret for client commands. It is no login, and is never sent.
        self.login
            .take_if(|(_, it)| it.0.trim().starts_with("ferrolite-secret-"));
        if let Some(first) = self.join.first().filter(|it| it.starts_with(INVITATION)) {
            self.secret = Some(Secret(first.clone()));
            self.join = self
                .join
                .join(",")
                .split_once('@')
                .map_or_else(Vec::new, |(_, it)| servers(it));
        }
        if let Some(Secret(string)) = &self.secret {
            self.bootstrap &= !string.trim().starts_with(INVITATION);
            if let Some((_, named)) = string.split_once('@').filter(|_| self.join.is_empty()) {
                self.join = servers(named);
            }
        }
        self
    }

    /// The first address at which other machines reach the node. An application that dials for its node owns the transport.
    fn exposed<'a>(&'a self, listeners: &'a [Listener]) -> Option<&'a str> {
        let mut addresses = listeners.iter().chain(&self.web).map(Listener::address);
        addresses
            .find(|it| is_public(it))
            .filter(|_| self.dial.is_none() && !self.any_addresses)
    }

    /// Refuses an open node on a network address, unless it is the first of a new cluster, which gets a secret.
    pub(super) fn protect(
        &self,
        setup: &mut Setup,
        directory: &DataDirectory,
        listeners: &[Listener],
    ) -> Result<(), Error> {
        let left = directory.path().join(SECRET_FILE);
        if directory.is_encrypted() && setup.protects() && left.is_file() {
            return Err(Error::Setting(format!(
                "{} is not encrypted, so a thief of the disk could join the cluster; move it to a safe place",
                left.display()
            )));
        }
        if self.tls_optional && !setup.protects() {
            return Err(Error::Options(
                "optional TLS requires a certificate or a cluster secret".to_owned(),
            ));
        }
        let Some(address) = self
            .exposed(listeners)
            .filter(|_| self.choices.is_without_tls || !setup.protects())
        else {
            return Ok(());
        };
        if self.is_insecure {
            log::warn!(
                "connections to {address} are not encrypted, and anyone who can reach it can get all data; see --secret-file"
            );
            return Ok(());
        }
        // The secret would be left unencrypted in the directory.
        let is_first = self.founds_alone()
            && !is_data_directory(directory.path())
            && !directory.is_encrypted();
        if is_first && !self.choices.is_without_tls && setup.generate()? {
            return Ok(());
        }
        Err(Error::Setting(format!(
            "other machines can reach {address}, so the node needs a cluster secret. Create one with `ferrolite secret > FILE`, and give every \
             node the same with --secret-file FILE, or `secret` in a program; a running cluster can do that node by node. Or use \
             certificates (--tls-cert), or stay open to everyone with --insecure"
        )))
    }

    pub(super) fn founds_alone(&self) -> bool {
        self.bootstrap && self.join.is_empty()
    }

    /// Whether the node must admit no members, because the same options would let it replace their cluster unnoticed after it has lost its
    /// directory. A generated secret would differ then, so no client would accept it.
    pub(super) fn must_not_grow(&self, listeners: &[Listener]) -> bool {
        let is_repeatable =
            self.is_insecure || self.secret.is_some() || self.certificates.is_some();
        self.founds_alone() && is_repeatable && self.exposed(listeners).is_some()
    }

    /// The names under which clients may reach the node.
    pub(super) fn server_names(&self, listeners: &[Listener]) -> Vec<String> {
        let addresses = listeners
            .iter()
            .chain(&self.web)
            .map(Listener::address)
            .chain([&*self.address]);
        let hosts = addresses
            .filter_map(|it| Some(it.rsplit_once(':')?.0.trim_matches(['[', ']']).to_owned()));
        hosts.filter(|it| it != "unix").collect()
    }
}

/// A Unix socket has no such address.
fn is_public(address: &str) -> bool {
    address
        .parse::<SocketAddr>()
        .is_ok_and(|it| !it.ip().to_canonical().is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_addresses_and_unix_sockets_are_private() {
        for address in [
            "127.0.0.1:9001",
            "[::1]:9001",
            "[::ffff:127.0.0.1]:1",
            "@node",
            "unix:/run/node",
        ] {
            assert!(!is_public(address), "{address}");
        }
        for address in ["0.0.0.0:9001", "[::]:9001", "10.0.0.1:9001"] {
            assert!(is_public(address), "{address}");
        }
    }
}
