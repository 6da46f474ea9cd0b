//! The client's side of connections to nodes: what it shows, whom it believes, and by which name it knows them.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustls::Error::NoCertificatesPresented;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, version};

use crate::files::{configure_client, parse_trust_store, read};
use crate::revocation::RevocationList;
use crate::{Credentials, Error, Files, provider};

/// How often the files are looked at, when there are new connections.
const RELOAD_INTERVAL: Duration = Duration::from_secs(60);

/// What a client needs to connect. The files are read again when they change.
#[derive(Debug)]
pub struct ClientCredentials {
    source: Source,
    last_reload: Mutex<Instant>,
}

#[derive(Debug)]
enum Source {
    WithCertificate(Credentials),
    /// It has no certificate, and says by other means who it is.
    WithoutCertificate {
        trusted: PathBuf,
        /// What the file has said, and what came of it.
        current: Mutex<(Vec<u8>, Arc<ClientConfig>)>,
    },
    /// It was told once whom to believe.
    FixedAuthorities(Arc<ClientConfig>),
}

impl ClientCredentials {
    /// For a client with a certificate.
    ///
    /// # Errors
    /// As [`Credentials::read`].
    pub fn read(files: Files) -> Result<Self, Error> {
        Self::read_with_revocations(files, None)
    }

    /// For a client with a certificate that rejects revoked servers.
    ///
    /// # Errors
    /// As [`Credentials::read_with_revocations`].
    pub fn read_with_revocations(files: Files, revoked: Option<PathBuf>) -> Result<Self, Error> {
        let credentials = Credentials::read_with_revocations(files, revoked)?;
        Ok(Self::new(Source::WithCertificate(credentials)))
    }

    /// For a client that only knows whom to believe.
    ///
    /// # Errors
    /// If the trusted file cannot be read, or has no certificates.
    pub fn without_certificate(trusted: PathBuf) -> Result<Self, Error> {
        let text = read(&trusted)?;
        let config = anonymous(&trusted, &text)?;
        let current = Mutex::new((text, config));
        Ok(Self::new(Source::WithoutCertificate { trusted, current }))
    }

    /// For a client that calls servers of others, and believes who these authorities have signed: those of the system, say.
    /// Certificates that cannot be understood are passed over, since such a list has some.
    ///
    /// # Errors
    /// If none is left.
    pub fn with_authorities(
        authorities: impl IntoIterator<Item = CertificateDer<'static>>,
    ) -> Result<Self, Error> {
        let mut store = RootCertStore::empty();
        let (good, _) = store.add_parsable_certificates(authorities);
        if good == 0 {
            return Err(NoCertificatesPresented.into());
        }
        let config = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&version::TLS13])?
            .with_root_certificates(store)
            .with_no_client_auth();
        Ok(Self::new(Source::FixedAuthorities(Arc::new(config))))
    }

    fn new(source: Source) -> Self {
        Self {
            source,
            last_reload: Mutex::new(Instant::now()),
        }
    }

    /// Begins a connection to the node at `HOST:PORT`.
    ///
    /// # Errors
    /// If the address has no host that a certificate could name.
    pub fn connection_to(&self, address: &str) -> Result<ClientConnection, Error> {
        let mut last_reload = self.last_reload.lock();
        if last_reload.elapsed() >= RELOAD_INTERVAL {
            *last_reload = Instant::now();
            // New files that are no good, or half there, leave the old ones in use.
            drop(self.refresh());
        }
        drop(last_reload);
        match &self.source {
            Source::WithCertificate(credentials) => credentials.connection_to(address),
            Source::WithoutCertificate { current, .. } => {
                let config = Arc::clone(&current.lock().1);
                Ok(ClientConnection::new(config, server_name(address)?)?)
            }
            Source::FixedAuthorities(config) => {
                let config = Arc::clone(config);
                Ok(ClientConnection::new(config, server_name(address)?)?)
            }
        }
    }

    /// Reads the files again. Says whether they have changed.
    ///
    /// # Errors
    /// As [`Credentials::refresh`].
    pub fn refresh(&self) -> Result<bool, Error> {
        match &self.source {
            Source::WithCertificate(credentials) => credentials.refresh(),
            Source::FixedAuthorities(_) => Ok(false),
            Source::WithoutCertificate { trusted, current } => {
                let text = read(trusted)?;
                let has_changed = current.lock().0 != text;
                if has_changed {
                    let config = anonymous(trusted, &text)?;
                    *current.lock() = (text, config);
                }
                Ok(has_changed)
            }
        }
    }
}

fn anonymous(trusted: &Path, text: &[u8]) -> Result<Arc<ClientConfig>, Error> {
    configure_client(
        None,
        parse_trust_store(trusted, text, RevocationList::default())?,
    )
}

/// What the certificate of the node at `HOST:PORT` has to name.
///
/// # Errors
/// If there is no DNS name or IP address in it.
pub fn server_name(address: &str) -> Result<ServerName<'static>, Error> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    ServerName::try_from(host.to_owned()).map_err(|_| Error::Name(host.to_owned()))
}
