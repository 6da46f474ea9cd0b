//! The identity that the transport establishes for a connection.

use std::fmt;
use std::net::IpAddr;

use ferrolite_users::Principal;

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
}

impl Caller {
    /// The caller's identity before any login.
    pub(super) fn person(&self) -> Principal {
        match &self.certificate {
            _ if self.is_local => Principal::Local,
            Some(certificate) => Principal::Holder {
                name: certificate.name.clone(),
                is_node: self.may_be_node,
            },
            None => Principal::Stranger,
        }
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
