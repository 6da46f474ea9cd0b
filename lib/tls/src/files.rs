//! Certificate files: loading, validation and reloading.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::RwLock;
use rustls::Error::NoCertificatesPresented;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::ResolvesServerCert;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, InconsistentKeys, ServerConfig, version};

use crate::managed::Fingerprint;
use crate::pem::normalize_pem;
use crate::provider::has_aes;
use crate::revocation::RevocationList;
use crate::trust::{ClientVerifier, ServerVerifier, TrustStore};
use crate::{CertificateSource, Details, Error, Known, provider, server_name};

/// The paths of the PEM files of a node or a client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Files {
    /// The certificate, followed by any intermediate certificates.
    pub certificate: PathBuf,
    /// The certificate's private key.
    pub key: PathBuf,
    /// The trust store: certificate authorities, or certificates that are trusted directly.
    pub trusted: PathBuf,
}

/// The loaded certificates of a node or a client.
///
/// Fetch a configuration for each new connection, and call [`refresh`](Self::refresh) periodically. Established
/// connections keep the configuration that they started with.
#[derive(Debug)]
pub struct Credentials {
    source: CertificateSource,
    revoked: Option<PathBuf>,
    current: RwLock<Arc<Snapshot>>,
}

pub(crate) struct Snapshot {
    contents: FileContents,
    known: Option<Arc<Known>>,
    /// Those of the file.
    revocations: BTreeSet<String>,
    trusted: TrustStore,
    details: Details,
    own: Vec<CertificateDer<'static>>,
    clients: Arc<ClientVerifier>,
    servers: Arc<ServerVerifier>,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

impl std::fmt::Debug for Snapshot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.details.fmt(f)
    }
}

impl Credentials {
    /// Loads the files.
    ///
    /// # Errors
    /// Returns [`Error::Unreadable`] if a file cannot be read, [`Error::Content`] if a file is invalid or the
    /// certificate has expired, and [`Error::WrongKey`] if the key does not match the certificate.
    pub fn read(files: Files) -> Result<Self, Error> {
        Self::read_with_revocations(files, None)
    }

    /// Like [`read`](Self::read), but also rejects client and server certificates that are listed in the file
    /// `revoked`. The file holds PEM certificates and certificate revocation lists, or one of either as DER.
    /// [`refresh`](Self::refresh) reloads it.
    ///
    /// # Errors
    /// Returns the errors of [`read`](Self::read), which also apply to the revocation file.
    pub fn read_with_revocations(files: Files, revoked: Option<PathBuf>) -> Result<Self, Error> {
        Self::load(files.into(), revoked)
    }

    /// Like [`read_with_revocations`](Self::read_with_revocations), from files or from memory.
    ///
    /// # Errors
    /// Returns the errors of [`read_with_revocations`](Self::read_with_revocations).
    pub fn load(source: CertificateSource, revoked: Option<PathBuf>) -> Result<Self, Error> {
        Self::load_at(source, revoked, SystemTime::now())
    }

    /// Like [`load`](Self::load), with the time at which the certificate must not have expired.
    ///
    /// # Errors
    /// Returns the errors of [`load`](Self::load).
    pub fn load_at(
        source: CertificateSource,
        revoked: Option<PathBuf>,
        now: SystemTime,
    ) -> Result<Self, Error> {
        let contents = FileContents::read(&source, revoked.as_deref())?;
        let current = contents.load(&source.labels(), now, None)?;
        Ok(Self {
            source,
            revoked,
            current: RwLock::new(Arc::new(current)),
        })
    }

    /// Returns the configuration for incoming connections. A client certificate is optional, but must be valid if it is
    /// presented.
    #[must_use]
    pub fn server(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.current().server)
    }

    /// Returns the configuration for outgoing connections to nodes.
    #[must_use]
    pub fn client(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.current().client)
    }

    /// Starts a connection to the node at `HOST:PORT`.
    ///
    /// # Errors
    /// Returns [`Error::Name`] if the host is neither a DNS name nor an IP address.
    pub fn connection_to(&self, address: &str) -> Result<ClientConnection, Error> {
        Ok(ClientConnection::new(self.client(), server_name(address)?)?)
    }

    /// Returns whether a client with this certificate chain, leaf first, would be accepted now.
    #[must_use]
    pub fn trusts_client(&self, chain: &[CertificateDer<'_>]) -> bool {
        let (clients, now) = (Arc::clone(&self.current().clients), UnixTime::now());
        chain.split_first().is_some_and(|(own, intermediates)| {
            clients.verify_client_cert(own, intermediates, now).is_ok()
        })
    }

    /// Returns whether the node at `HOST:PORT` with this certificate chain, leaf first, would be accepted now.
    #[must_use]
    pub fn trusts_server(&self, chain: &[CertificateDer<'_>], address: &str) -> bool {
        let (servers, now) = (Arc::clone(&self.current().servers), UnixTime::now());
        let Ok(name) = server_name(address) else {
            return false;
        };
        chain.split_first().is_some_and(|(own, intermediates)| {
            let verified = servers.verify_server_cert(own, intermediates, &name, &[], now);
            verified.is_ok()
        })
    }

    /// Returns whether `certificate` is the local certificate, which the nodes and clients of a cluster may share.
    #[must_use]
    pub fn is_own(&self, certificate: &CertificateDer<'_>) -> bool {
        let current = self.current();
        current
            .own
            .first()
            .is_some_and(|own| **own == **certificate)
    }

    /// Returns the fields of the local certificate, including its expiry.
    #[must_use]
    pub fn details(&self) -> Details {
        self.current().details.clone()
    }

    /// Checks that a peer with the same trust store would accept the local certificate when it connects to `HOST:PORT`.
    ///
    /// # Errors
    /// Returns the error with which that peer would reject the certificate.
    pub fn check_address(&self, address: &str) -> Result<(), Error> {
        let current = self.current();
        let name = server_name(address)?;
        let (own, intermediates) = current.own.split_first().ok_or(NoCertificatesPresented)?;
        let (servers, now) = (&current.servers, UnixTime::now());
        servers.verify_server_cert(own, intermediates, &name, &[], now)?;
        Ok(())
    }

    /// Reloads the files and returns whether they have changed. TLS sessions from before a change cannot be resumed.
    ///
    /// # Errors
    /// Returns the errors of [`read`](Self::read). The previous configuration then stays in use, so a partly replaced
    /// certificate and key do no harm.
    pub fn refresh(&self) -> Result<bool, Error> {
        let contents = FileContents::read(&self.source, self.revoked.as_deref())?;
        let mut current = self.current.write();
        if contents == current.contents {
            return Ok(false);
        }
        // A certificate that has expired in use must not block a new revocation.
        let is_renewed = contents.certificate != current.contents.certificate;
        let now = if is_renewed {
            SystemTime::now()
        } else {
            SystemTime::UNIX_EPOCH
        };
        *current = Arc::new(contents.load(&self.source.labels(), now, current.known.clone())?);
        Ok(true)
    }

    /// Applies what the node's cluster has recorded, and returns whether that has changed.
    ///
    /// # Errors
    /// Returns [`Error::Tls`] if rustls rejects the configuration.
    pub fn set_known(&self, known: Known) -> Result<bool, Error> {
        let mut current = self.current.write();
        if current.known.as_deref() == Some(&known) {
            return Ok(false);
        }
        *current = Arc::new(current.contents.load(
            &self.source.labels(),
            SystemTime::UNIX_EPOCH,
            Some(Arc::new(known)),
        )?);
        Ok(true)
    }

    /// Returns a short hash for each entry of the revocation file.
    #[must_use]
    pub fn revocations(&self) -> BTreeSet<String> {
        self.current().revocations.clone()
    }

    /// Returns the fingerprint of the local key.
    #[must_use]
    pub fn fingerprint(&self) -> Option<Fingerprint> {
        Fingerprint::of(self.current().own.first()?)
    }

    /// Returns whether the trust store has this very certificate.
    #[must_use]
    pub fn lists(&self, certificate: &CertificateDer<'_>) -> bool {
        self.current().trusted.lists(certificate)
    }

    fn current(&self) -> Arc<Snapshot> {
        Arc::clone(&self.current.read())
    }
}

/// The raw contents of the files.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct FileContents {
    certificate: Vec<u8>,
    key: Vec<u8>,
    trusted: Vec<u8>,
    revoked: Option<(PathBuf, Vec<u8>)>,
}

impl FileContents {
    pub(crate) fn new(certificate: &[u8], key: &[u8], trusted: &[u8]) -> Self {
        Self {
            certificate: normalize_pem(certificate),
            key: normalize_pem(key),
            trusted: normalize_pem(trusted),
            revoked: None,
        }
    }

    fn read(source: &CertificateSource, revoked: Option<&Path>) -> Result<Self, Error> {
        let revoked = revoked.map(|path| read(path).map(|text| (path.to_owned(), text)));
        let revoked = revoked.transpose()?;
        Ok(match source {
            CertificateSource::Files(files) => Self {
                revoked,
                certificate: read(&files.certificate)?,
                key: read(&files.key)?,
                trusted: read(&files.trusted)?,
            },
            CertificateSource::Pem(pem) => Self {
                revoked,
                ..pem.contents()
            },
        })
    }

    pub(crate) fn load(
        &self,
        files: &Files,
        now: SystemTime,
        known: Option<Arc<Known>>,
    ) -> Result<Snapshot, Error> {
        let chain = certificates(&files.certificate, &self.certificate)?;
        let content = |why: String| Error::content(&files.certificate, why);
        let own = chain.first().map(Details::of).transpose();
        let own = own.map_err(|error| content(error.to_string()))?;
        let details = own.ok_or_else(|| content("no certificate found".to_owned()))?;
        if details.days_left(now) < 0 {
            return Err(content("the certificate has expired".to_owned()));
        }
        let own = Arc::new(certified(files, chain, &self.key)?);
        let revoked = match &self.revoked {
            Some((path, text)) => {
                RevocationList::parse(text).map_err(|why| Error::content(path, why))?
            }
            None => RevocationList::default(),
        };
        let revocations = revoked.0.clone();
        let trusted = parse_trust_store(&files.trusted, &self.trusted, revoked, known.clone())?;
        let clients = Arc::new(ClientVerifier::new(trusted.clone())?);
        Ok(Snapshot {
            contents: self.clone(),
            known,
            revocations,
            trusted: trusted.clone(),
            details,
            own: own.cert.clone(),
            server: configure_server(
                Arc::new(SingleCertAndKey::from(Arc::clone(&own))),
                Arc::<ClientVerifier>::clone(&clients),
            )?,
            clients,
            client: configure_client(Some(&own), trusted.clone())?,
            servers: Arc::new(ServerVerifier::new(trusted)?),
        })
    }
}

pub(crate) fn configure_server(
    own: Arc<dyn ResolvesServerCert>,
    clients: Arc<dyn ClientCertVerifier>,
) -> Result<Arc<ServerConfig>, Error> {
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&version::TLS13])?
        .with_client_cert_verifier(clients)
        .with_cert_resolver(own);
    // Without hardware AES, use the server's cipher order: the client cannot know that AES is slow here.
    config.ignore_client_order = !has_aes();
    Ok(Arc::new(config))
}

pub(crate) fn configure_client(
    own: Option<&Arc<CertifiedKey>>,
    trusted: TrustStore,
) -> Result<Arc<ClientConfig>, Error> {
    let config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(ServerVerifier::new(trusted)?));
    let config = match own {
        Some(own) => {
            let own = SingleCertAndKey::from(Arc::clone(own));
            config.with_client_cert_resolver(Arc::new(own))
        }
        None => config.with_no_client_auth(),
    };
    Ok(Arc::new(config))
}

pub(crate) fn read(path: &Path) -> Result<Vec<u8>, Error> {
    let text = ferrolite_text::read_bytes(path).map(|bytes| normalize_pem(&bytes));
    text.map_err(|source| Error::Unreadable {
        path: path.to_owned(),
        source,
    })
}

fn certificates(path: &Path, text: &[u8]) -> Result<Vec<CertificateDer<'static>>, Error> {
    let content = |why: String| Error::content(path, why);
    let found: Result<Vec<_>, pem::Error> = CertificateDer::pem_slice_iter(text).collect();
    let found = found.map_err(|error| content(format!("not PEM: {error}")))?;
    if found.is_empty() {
        return Err(content("no certificate found".to_owned()));
    }
    Ok(found)
}

pub(crate) fn parse_trust_store(
    path: &Path,
    text: &[u8],
    revoked: RevocationList,
    known: Option<Arc<Known>>,
) -> Result<TrustStore, Error> {
    TrustStore::new(certificates(path, text)?, revoked, known)
        .map_err(|error| Error::content(path, error))
}

fn certified(
    files: &Files,
    chain: Vec<CertificateDer<'static>>,
    key: &[u8],
) -> Result<CertifiedKey, Error> {
    let content = |why: String| Error::content(&files.key, why);
    let key = PrivateKeyDer::from_pem_slice(key).map_err(|error| match error {
        pem::Error::NoItemsFound => content("no private key found".to_owned()),
        other => content(format!("not PEM: {other}")),
    })?;
    let key = provider()
        .key_provider
        .load_private_key(key)
        .map_err(|error| content(error.to_string()))?;
    let own = CertifiedKey::new(chain, key);
    own.keys_match().map_err(|error| match error {
        rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => Error::WrongKey {
            certificate: files.certificate.clone(),
            key: files.key.clone(),
        },
        other => other.into(),
    })?;
    Ok(own)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use std::time::Duration;

    use super::*;
    use crate::shared;

    /// Every peer would reject an expired certificate, so loading it fails with the reason.
    #[test]
    fn expired() {
        let day = Duration::from_secs(24 * 60 * 60);
        let issued = shared(&["localhost".to_owned()], day).unwrap();
        let contents = FileContents {
            certificate: issued.certificate.clone().into_bytes(),
            key: issued.key.as_bytes().to_vec(),
            trusted: issued.certificate.into_bytes(),
            revoked: None,
        };
        let files = Files {
            certificate: PathBuf::from("node.pem"),
            key: PathBuf::from("node-key.pem"),
            trusted: PathBuf::from("node.pem"),
        };
        contents.load(&files, SystemTime::now(), None).unwrap();
        let late = contents.load(&files, SystemTime::now() + 2 * day, None);
        let message = late.unwrap_err().to_string();
        assert_eq!(message, "node.pem: the certificate has expired");
    }
}
