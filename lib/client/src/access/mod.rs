//! Authentication and TLS settings: trusted certificates, the client certificate and login credentials.

#[cfg_attr(not(feature = "tls"), path = "no_tls.rs")]
mod tls;

use ferrolite_wire::Secret;

pub(crate) use self::tls::{ClientCredentials, Encryption, explain, secure_socket};

/// The access settings collected by the builder.
#[derive(Debug, Clone, Default)]
pub(crate) struct Access {
    pub(crate) encryption: Encryption,
    pub(crate) login: Option<Login>,
}

/// A user name and password, or an empty name and a token.
#[derive(Debug, Clone)]
pub(crate) struct Login {
    pub(crate) name: String,
    pub(crate) secret: Secret,
}
