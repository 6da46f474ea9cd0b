//! Client-side TLS configuration: the client certificate, the trust store and the server name to verify.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustls::Error::NoCertificatesPresented;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ClientConnection, RootCertStore, version};

use crate::files::{configure_client, parse_trust_store, read};
use crate::managed::string_config;
use crate::revocation::RevocationList;
use crate::source::memory_labels;
use crate::{CertificateSource, Credentials, Error, Files, provider};

/// The minimum interval between checks for changed files. The check runs when a connection is opened.
const RELOAD_INTERVAL: Duration = Duration::from_secs(60);

/// The TLS configuration of a client. The files are reloaded when they change.
#[derive(Debug)]
pub struct ClientCredentials {
    source: Source,
    last_reload: Mutex<Instant>,
}

#[derive(Debug)]
enum Source {
    WithCertificate(Credentials),
    /// Those of a node, which reloads them itself.
    OfNode(Arc<Credentials>),
    /// The client has no certificate and authenticates by other means.
    WithoutCertificate {
        trusted: PathBuf,
        /// The contents of the file and the configuration built from them.
        current: Mutex<(Vec<u8>, Arc<ClientConfig>)>,
    },
    /// The trusted authorities were supplied once and are never reloaded.
    FixedAuthorities(Arc<ClientConfig>),
}

impl ClientCredentials {
    /// Loads the credentials of a client that has a certificate.
    ///
    /// # Errors
    /// See [`Credentials::read`].
    pub fn read(files: Files) -> Result<Self, Error> {
        Self::read_with_revocations(files, None)
    }

    /// Loads the credentials of a client that has a certificate and rejects revoked servers.
    ///
    /// # Errors
    /// See [`Credentials::read_with_revocations`].
    pub fn read_with_revocations(files: Files, revoked: Option<PathBuf>) -> Result<Self, Error> {
        Self::load(files.into(), revoked)
    }

    /// Like [`read_with_revocations`](Self::read_with_revocations), from files or from memory.
    ///
    /// # Errors
    /// See [`Credentials::load`].
    pub fn load(source: CertificateSource, revoked: Option<PathBuf>) -> Result<Self, Error> {
        let credentials = Credentials::load(source, revoked)?;
        Ok(Self::new(Source::WithCertificate(credentials)))
    }

    /// Like [`without_certificate`](Self::without_certificate), with PEM text in memory.
    ///
    /// # Errors
    /// Returns [`Error::Content`] if the text holds no valid certificates.
    pub fn trusting_pem(trusted: &[u8]) -> Result<Self, Error> {
        let config = anonymous(&memory_labels().trusted, trusted)?;
        Ok(Self::fixed(config))
    }

    /// Loads the trust store of a client that has no certificate.
    ///
    /// # Errors
    /// Returns [`Error::Unreadable`] if the file cannot be read, or [`Error::Content`] if it holds no valid
    /// certificates.
    pub fn without_certificate(trusted: PathBuf) -> Result<Self, Error> {
        let text = read(&trusted)?;
        let config = anonymous(&trusted, &text)?;
        let current = Mutex::new((text, config));
        Ok(Self::new(Source::WithoutCertificate { trusted, current }))
    }

    /// Creates credentials for third-party servers that trust the given authorities, such as the system's root
    /// certificates. Certificates that cannot be parsed are skipped, because such lists usually contain a few.
    ///
    /// # Errors
    /// Returns [`Error::Tls`] if no certificate can be parsed.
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
        Ok(Self::fixed(Arc::new(config)))
    }

    /// Creates the credentials that a client string or a cluster secret gives. With a secret, the client shows that it has it only if it
    /// `identifies` itself.
    ///
    /// # Errors
    /// Returns [`Error::Text`] if the string is neither.
    pub fn of_string(text: &str, identifies: bool) -> Result<Self, Error> {
        string_config(text, identifies).map(Self::fixed)
    }

    /// Uses the credentials of a node, with what its cluster has [recorded](Credentials::set_known).
    #[must_use]
    pub fn of_node(credentials: Arc<Credentials>) -> Self {
        Self::new(Source::OfNode(credentials))
    }

    /// Uses a configuration that is never reloaded.
    #[must_use]
    pub fn fixed(config: Arc<ClientConfig>) -> Self {
        Self::new(Source::FixedAuthorities(config))
    }

    fn new(source: Source) -> Self {
        Self {
            source,
            last_reload: Mutex::new(Instant::now()),
        }
    }

    /// Starts a connection to the node at `HOST:PORT`.
    ///
    /// # Errors
    /// Returns [`Error::Name`] if the host is neither a DNS name nor an IP address.
    pub fn connection_to(&self, address: &str) -> Result<ClientConnection, Error> {
        let mut last_reload = self.last_reload.lock();
        if last_reload.elapsed() >= RELOAD_INTERVAL {
            *last_reload = Instant::now();
            // If the new files are invalid or partly written, the old configuration stays in use.
            drop(self.refresh());
        }
        drop(last_reload);
        let config = match &self.source {
            Source::WithCertificate(credentials) => credentials.client(),
            Source::OfNode(credentials) => credentials.client(),
            Source::WithoutCertificate { current, .. } => Arc::clone(&current.lock().1),
            Source::FixedAuthorities(config) => Arc::clone(config),
        };
        Ok(ClientConnection::new(config, server_name(address)?)?)
    }

    /// Reloads the files and returns whether they have changed.
    ///
    /// # Errors
    /// See [`Credentials::refresh`].
    pub fn refresh(&self) -> Result<bool, Error> {
        match &self.source {
            Source::WithCertificate(credentials) => credentials.refresh(),
            Source::FixedAuthorities(_) | Source::OfNode(_) => Ok(false),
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
        parse_trust_store(trusted, text, RevocationList::default(), None)?,
    )
}

/// Returns the name that the certificate of the node at `HOST:PORT` must contain.
///
/// # Errors
/// Returns [`Error::Name`] if the host is neither a DNS name nor an IP address.
pub fn server_name(address: &str) -> Result<ServerName<'static>, Error> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']');
    ServerName::try_from(host.to_owned()).map_err(|_| Error::Name(host.to_owned()))
}
