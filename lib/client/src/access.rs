//! How a client gets in: whom it believes, what it shows of itself, and as whom it logs in.

use std::path::PathBuf;
use std::sync::Arc;

use ferrolite_tls::{ClientCredentials, Files};
use ferrolite_wire::{Request, Secret};

use crate::{Error, Result};

/// What the user of a client has said about it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Access {
    pub(crate) encryption: Encryption,
    pub(crate) login: Option<Login>,
}

#[derive(Debug, Clone, Default)]
pub(crate) enum Encryption {
    #[default]
    None,
    /// Servers are believed by this file.
    Trusted(PathBuf),
    /// The same, and the client shows a certificate. The second file lists revoked certificates.
    Own(Files, Option<PathBuf>),
}

/// A user and the password, or no user and a token.
#[derive(Debug, Clone)]
pub(crate) struct Login {
    pub(crate) name: String,
    pub(crate) secret: Secret,
}

impl Encryption {
    /// Reads the files.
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
