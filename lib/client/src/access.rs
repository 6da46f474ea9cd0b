//! Authentication and TLS settings: trusted certificates, the client certificate and login credentials.

use std::path::PathBuf;
use std::sync::Arc;

use ferrolite_tls::{ClientCredentials, Files};
use ferrolite_wire::{Request, Secret};

use crate::{Error, Result};

/// The access settings collected by the builder.
#[derive(Debug, Clone, Default)]
pub(crate) struct Access {
    pub(crate) encryption: Encryption,
    pub(crate) login: Option<Login>,
}

#[derive(Debug, Clone, Default)]
pub(crate) enum Encryption {
    #[default]
    None,
    /// TLS, with server certificates verified against this file.
    Trusted(PathBuf),
    /// Mutual TLS. The optional file lists revoked certificates.
    Own(Files, Option<PathBuf>),
}

/// A user name and password, or an empty name and a token.
#[derive(Debug, Clone)]
pub(crate) struct Login {
    pub(crate) name: String,
    pub(crate) secret: Secret,
}

impl Encryption {
    /// Loads the TLS credentials from their files.
    pub(crate) fn credentials(&self) -> Result<Option<Arc<ClientCredentials>>> {
        let credentials = match self {
            Self::None => return Ok(None),
            Self::Trusted(file) => ClientCredentials::without_certificate(file.clone()),
            Self::Own(files, revoked) => {
                ClientCredentials::read_with_revocations(files.clone(), revoked.clone())
            }
        };
        Ok(Some(Arc::new(credentials.map_err(Error::Certificates)?)))
    }
}

impl Login {
    pub(crate) fn request(&self) -> Request {
        Request::Login {
            name: self.name.clone(),
            secret: self.secret.clone(),
        }
    }
}
