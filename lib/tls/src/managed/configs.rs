//! The rustls configurations of managed trust.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::SystemTime;

use parking_lot::Mutex;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{ResolvesClientCert, Resumption};
use rustls::crypto::verify_tls13_signature;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error as TlsError,
    PeerIncompatible, ServerConfig, SignatureScheme, version,
};

use super::strings::authority_in;
use super::{JoinString, Key};
use crate::files::configure_server;
use crate::issue::is_server_name;
use crate::trust::handshake_signature_methods;
use crate::{Error, provider};

/// The number of server names whose chains are kept.
const MAX_CHAINS: usize = 256;
const DAY_SECONDS: u64 = 24 * 60 * 60;

/// Presents a key in handshakes, with a server certificate and endorsements.
///
/// The certificate is signed when it is first needed on a day, so it renews itself. It has the name that the client has asked for.
#[derive(Debug)]
pub struct Presenter {
    key: Key,
    names: Vec<String>,
    current: Mutex<Signed>,
}

#[derive(Debug, Default)]
struct Signed {
    authority: Option<Key>,
    endorsements: Vec<CertificateDer<'static>>,
    /// By day and requested name.
    chains: HashMap<(u64, Option<String>), Arc<CertifiedKey>>,
}

impl Presenter {
    /// Creates a presenter whose certificates have the loopback names, and those of `names` that a certificate can have.
    #[must_use]
    pub fn new(key: Key, names: impl IntoIterator<Item = String>) -> Self {
        let loopback = ["localhost", "127.0.0.1", "::1"].map(str::to_owned);
        let names = loopback
            .into_iter()
            .chain(names.into_iter().filter(|it| is_server_name(it)));
        Self {
            key,
            names: names.collect(),
            current: Mutex::default(),
        }
    }

    /// Replaces the CA that signs the certificate, and the keys that endorse it. Without a CA, it is self-signed.
    ///
    /// # Errors
    /// Returns [`Error::Making`] if an endorsement cannot be signed.
    pub fn sign_with(&self, authority: Option<Key>, endorsers: &[Key]) -> Result<(), Error> {
        let endorsements = endorsers.iter().map(|it| it.endorse(self.key.public()));
        let endorsements = endorsements.collect::<Result<_, _>>()?;
        *self.current.lock() = Signed {
            authority,
            endorsements,
            chains: HashMap::new(),
        };
        Ok(())
    }

    fn chain(&self, requested: Option<&str>) -> Option<Arc<CertifiedKey>> {
        let today = SystemTime::UNIX_EPOCH
            .elapsed()
            .unwrap_or_default()
            .as_secs()
            / DAY_SECONDS;
        let wanted = (today, requested.map(str::to_owned));
        let mut current = self.current.lock();
        if let Some(chain) = current.chains.get(&wanted) {
            return Some(Arc::clone(chain));
        }
        let names: Vec<_> = self.names.iter().chain(&wanted.1).cloned().collect();
        let own = current
            .authority
            .as_ref()
            .unwrap_or(&self.key)
            .certify(self.key.public(), &names)
            .ok()?;
        let chain = [own]
            .into_iter()
            .chain(current.endorsements.iter().cloned());
        let chain = Arc::new(CertifiedKey::new(chain.collect(), self.key.signer().ok()?));
        if current.chains.len() >= MAX_CHAINS {
            current.chains.clear();
        }
        current.chains.insert(wanted, Arc::clone(&chain));
        Some(chain)
    }
}

impl ResolvesServerCert for Presenter {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.chain(hello.server_name())
    }
}

impl ResolvesClientCert for Presenter {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.chain(None)
    }

    fn has_certs(&self) -> bool {
        true
    }
}

/// Returns a configuration that completes the handshake with every client that has the key of its certificate, or no certificate.
/// **The server must decide afterwards what that key is worth.**
///
/// # Errors
/// Returns [`Error::Tls`] if rustls rejects the configuration.
pub fn server_config(own: Arc<Presenter>) -> Result<Arc<ServerConfig>, Error> {
    configure_server(own, Arc::new(AnyClient))
}

/// Returns a configuration that accepts a server if `accepts` does so for its chain, whose first key the server must have.
///
/// # Errors
/// Returns [`Error::Tls`] if rustls rejects the configuration.
pub fn client_config(
    own: Option<Arc<Presenter>>,
    accepts: impl Fn(&[CertificateDer<'_>]) -> bool + Send + Sync + 'static,
) -> Result<Arc<ClientConfig>, Error> {
    let config = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&[&version::TLS13])?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(ChosenServers(accepts)));
    let Some(own) = own else {
        return Ok(Arc::new(config.with_no_client_auth()));
    };
    let mut config = config.with_client_cert_resolver(own);
    // A resumed session would skip `accepts`, and show the server old endorsements.
    config.resumption = Resumption::disabled();
    Ok(Arc::new(config))
}

/// The configuration of a client that has a client string, or a secret. It shows that it has the secret only if it `identifies`.
pub(crate) fn string_config(text: &str, identifies: bool) -> Result<Arc<ClientConfig>, Error> {
    let (own, cluster) = if JoinString::is_meant(text) {
        let string: JoinString = text.parse()?;
        let own = Presenter::new(Key::random()?, []);
        own.sign_with(None, &[string.join_key()])?;
        (
            identifies.then(|| Arc::new(own)),
            string.welcome_key().public(),
        )
    } else {
        (None, authority_in(text)?)
    };
    client_config(own, move |chain| cluster.endorses(chain))
}

struct ChosenServers<F>(F);

impl<F> fmt::Debug for ChosenServers<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ChosenServers")
    }
}

impl<F: Fn(&[CertificateDer<'_>]) -> bool + Send + Sync> ServerCertVerifier for ChosenServers<F> {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        others: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        let chain: Vec<_> = [certificate]
            .into_iter()
            .chain(others)
            .map(|it| CertificateDer::from(&**it))
            .collect();
        match self.0(&chain) {
            true => Ok(ServerCertVerified::assertion()),
            false => Err(CertificateError::ApplicationVerificationFailure.into()),
        }
    }

    handshake_signature_methods!();
}

#[derive(Debug)]
struct AnyClient;

impl ClientCertVerifier for AnyClient {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, TlsError> {
        Ok(ClientCertVerified::assertion())
    }

    handshake_signature_methods!();
}
