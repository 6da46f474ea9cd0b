//! Authentication and TLS settings: trusted certificates, the client certificate and login credentials.

#[cfg_attr(not(feature = "tls"), path = "no_tls.rs")]
mod tls;

use std::sync::Arc;

use ferrolite_wire::Secret;

pub(crate) use self::tls::{ClientCredentials, Encryption, explain, secure_socket};
use crate::Result;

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

impl Access {
    /// Loads the TLS credentials, and returns them with the login. A token that is a client string or a cluster secret implies TLS.
    pub(crate) fn resolve(&self) -> Result<(Option<Arc<ClientCredentials>>, Option<Login>)> {
        let token = self
            .login
            .as_ref()
            .filter(|it| it.name.is_empty())
            .map_or("", |it| it.secret.0.trim());
        // A secret is proved in the handshake, and never sent.
        if ["ferrolite-secret-", "ferrolite-invitation-"]
            .iter()
            .any(|it| token.starts_with(it))
        {
            return Ok((Some(tls::of_string(token)?), None));
        }
        let credentials = match self.encryption.credentials()? {
            None if token.starts_with("ferrolite-client-") => Some(tls::of_string(token)?),
            credentials => credentials,
        };
        Ok((credentials, self.login.clone()))
    }
}
