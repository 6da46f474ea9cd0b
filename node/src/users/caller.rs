//! What a connection itself tells of who has made it.

use std::fmt;
use std::net::IpAddr;

use ferrolite_tls::Details;
use ferrolite_users::Principal;

/// Who has connected.
#[derive(Debug, Clone, Default)]
pub(crate) struct Caller {
    /// The certificate that was shown and checked, if one was.
    pub(crate) certificate: Option<Details>,
    /// The certificate's key usages and names are those of a node. It may still be a user's.
    pub(crate) may_be_node: bool,
    /// It came by a socket in the file system, whose mode says who may.
    pub(crate) is_local: bool,
    /// From where it came, if that tells callers apart.
    pub(crate) address: Option<IpAddr>,
}

impl Caller {
    /// Who that is, without a word from them.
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
                Some(name) => write!(f, "the holder of the certificate {name:?}")?,
                None => f.write_str("the holder of a certificate without a name")?,
            },
            None if self.is_local => f.write_str("a program on this machine")?,
            None => f.write_str("somebody without a certificate")?,
        }
        match self.address {
            Some(address) => write!(f, " at {address}"),
            None => Ok(()),
        }
    }
}
