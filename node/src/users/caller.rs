//! The identity that the transport establishes for a connection.

use std::borrow::Cow;
use std::fmt;
use std::net::IpAddr;

use ferrolite_users::Principal;

use super::Users;
use crate::certificates::Details;

/// The peer of a connection.
#[derive(Debug, Clone, Default)]
pub(crate) struct Caller {
    /// The verified client certificate, if any.
    pub(crate) certificate: Option<Details>,
    /// The certificate's key usages and names are those of a node. It may still be a user's.
    pub(crate) may_be_node: bool,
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
        match &self.certificate {
            _ if self.is_local => Principal::Local,
            Some(certificate) => Principal::Holder {
                name: certificate.name.clone(),
                is_node: self.may_be_node,
            },
            None => Principal::Stranger,
        }
    }

    /// Describes the identity for a node that receives a forwarded request: `anonymous`, `local`, or `client` or `server`
    /// for a certificate, followed by a colon and its name if it has one.
    pub(crate) fn description(&self) -> Cow<'static, str> {
        match self.person() {
            Principal::Local => "local".into(),
            Principal::Holder { name, is_node } => {
                let kind = if is_node { "server" } else { "client" };
                name.map_or(kind.into(), |name| format!("{kind}:{name}").into())
            }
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
        let known = self.known().await;
        let is_node = known.directory.is_some() && self.is_node(&known, &caller.person());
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
        match &self.certificate {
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
