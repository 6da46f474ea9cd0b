//! The identity that the transport establishes for a connection.

use std::borrow::Cow;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use ferrolite_users::Principal;

use super::Users;
use crate::certificates::{Admission, Chain, Standing};

/// The peer of a connection.
#[derive(Debug, Clone, Default)]
pub(crate) struct Caller {
    /// What it has proved in the TLS handshake.
    pub(crate) standing: Standing,
    /// Its certificates, if it may want to join.
    pub(crate) chain: Option<Arc<Chain>>,
    /// The connection uses a Unix socket, whose file mode controls access.
    pub(crate) is_local: bool,
    /// The source address, if it distinguishes callers.
    pub(crate) address: Option<IpAddr>,
    /// The client for which this node forwards a request.
    pub(crate) client: Option<Principal>,
}

impl Caller {
    /// The caller's identity before any login.
    pub(super) fn person(&self) -> Principal {
        if let Some(client) = &self.client {
            return client.clone();
        }
        let Standing {
            certificate,
            is_node,
            admission,
            key,
        } = &self.standing;
        let has_secret = matches!(
            admission,
            Some(Admission::Secret | Admission::SecretOfClient)
        );
        match key {
            _ if self.is_local => Principal::Local,
            // The secret counts like a trusted certificate without a name.
            _ if certificate.is_some() || *is_node || has_secret => Principal::Holder {
                name: certificate.as_ref().and_then(|it| it.name.clone()),
                is_node: *is_node,
            },
            Some(key) => Principal::Token(*key),
            None => Principal::Stranger,
        }
    }

    /// Describes the identity for a node that receives a forwarded request: `anonymous`, `local`, or `client` or `server`
    /// for a certificate, followed by a colon and its name if it has one, or `key:` and the bytes of a fingerprint in JSON.
    pub(crate) fn description(&self) -> Cow<'static, str> {
        match self.person() {
            Principal::Local => "local".into(),
            Principal::Holder { name, is_node } => {
                let kind = if is_node { "server" } else { "client" };
                name.map_or(kind.into(), |name| format!("{kind}:{name}").into())
            }
            Principal::Token(key) => format!("key:{key:?}").into(),
            _ => "anonymous".into(),
        }
    }
}

impl Users {
    /// The client that `caller` [describes](Caller::description), unless `caller` is neither a node nor local. An unknown
    /// kind of client is anonymous.
    pub(crate) async fn forwarded_caller(
        &self,
        caller: &Caller,
        description: &str,
    ) -> Option<Caller> {
        let is_node = self
            .with_known(|known| known.directory.is_some() && self.is_node(known, &caller.person()))
            .await;
        if !is_node && !caller.is_local {
            return None;
        }
        let (kind, name) = match description.split_once(':') {
            Some((kind, name)) => (kind, Some(name.to_owned())),
            None => (description, None),
        };
        let client = match kind {
            "local" => Principal::Local,
            "client" | "server" => Principal::Holder {
                name,
                is_node: kind == "server",
            },
            "key" => name
                .and_then(|it| serde_json::from_str(&it).ok())
                .map_or(Principal::Stranger, Principal::Token),
            _ => Principal::Stranger,
        };
        Some(Caller {
            client: Some(client),
            ..caller.clone()
        })
    }
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.standing.certificate {
            Some(certificate) => match &certificate.name {
                Some(name) => write!(f, "the client with the certificate {name:?}")?,
                None => f.write_str("a client with an unnamed certificate")?,
            },
            None if self.is_local => f.write_str("a local process")?,
            None => f.write_str("a client without a certificate")?,
        }
        match self.address {
            Some(address) => write!(f, " at {address}"),
            None => Ok(()),
        }
    }
}
