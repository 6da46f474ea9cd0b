//! The TLS settings.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use ferrolite_socket::Socket;
use ferrolite_tls::CertificateSource;
pub(crate) use ferrolite_tls::{ClientCredentials, explain};
use tokio::net::TcpStream;

use crate::{Builder, Error, Result};

#[derive(Debug, Clone, Default)]
pub(crate) enum Encryption {
    #[default]
    None,
    /// TLS, with server certificates verified against this file.
    Trusted(PathBuf),
    /// TLS, with server certificates verified against this PEM text.
    TrustedPem(Vec<u8>),
    /// Mutual TLS. The optional file lists revoked certificates.
    Own(CertificateSource, Option<PathBuf>),
    Loaded(Arc<ClientCredentials>),
}

impl Encryption {
    /// Loads the TLS credentials.
    pub(crate) fn credentials(&self) -> Result<Option<Arc<ClientCredentials>>> {
        let credentials = match self {
            Self::None => return Ok(None),
            Self::Loaded(credentials) => return Ok(Some(Arc::clone(credentials))),
            Self::Trusted(file) => ClientCredentials::without_certificate(file.clone()),
            Self::TrustedPem(text) => ClientCredentials::trusting_pem(text),
            Self::Own(source, revoked) => ClientCredentials::load(source.clone(), revoked.clone()),
        };
        Ok(Some(Arc::new(credentials.map_err(Error::Certificates)?)))
    }
}

pub(super) fn of_string(text: &str) -> Result<Arc<ClientCredentials>> {
    Ok(Arc::new(
        ClientCredentials::of_string(text, true).map_err(Error::Certificates)?,
    ))
}

/// Wraps a stream to the server at `address` for TLS.
pub(crate) fn secure_socket(
    stream: TcpStream,
    credentials: &ClientCredentials,
    address: &str,
) -> io::Result<Socket> {
    let connection = credentials.connection_to(address);
    Ok(Socket::secure(
        stream,
        connection.map_err(io::Error::other)?,
    ))
}

impl Builder {
    /// Uses the credentials of a node. Not part of the stable API.
    #[doc(hidden)]
    pub fn tls_credentials(mut self, credentials: Arc<ClientCredentials>) -> Self {
        self.access.encryption = Encryption::Loaded(credentials);
        self
    }

    /// Enables TLS and trusts servers whose certificates are in this PEM file or signed by a certificate in it. Without
    /// this or [`certificates`](Self::certificates), connections are in plaintext.
    pub fn trusted(mut self, file: impl Into<PathBuf>) -> Self {
        self.access.encryption = Encryption::Trusted(file.into());
        self
    }

    /// Like [`trusted`](Self::trusted), with PEM text in memory.
    pub fn trusted_pem(mut self, pem: impl AsRef<[u8]>) -> Self {
        self.access.encryption = Encryption::TrustedPem(pem.as_ref().to_vec());
        self
    }

    /// Enables mutual TLS with a client certificate, from [files](crate::Certificates) or
    /// [from memory](crate::Certificates::from_pem). The certificates are reloaded when they change.
    pub fn certificates(mut self, source: impl Into<CertificateSource>) -> Self {
        self.access.encryption = Encryption::Own(source.into(), None);
        self
    }

    /// Like [`certificates`](Self::certificates), and rejects servers whose certificates are listed in the file
    /// `revoked`, which holds certificates or certificate revocation lists.
    pub fn certificates_with_revocations(
        mut self,
        source: impl Into<CertificateSource>,
        revoked: impl Into<PathBuf>,
    ) -> Self {
        self.access.encryption = Encryption::Own(source.into(), Some(revoked.into()));
        self
    }
}
