//! Certificate verification. A peer is trusted if its certificate is in the trust store or is signed by an authority in
//! it.
//!
//! dqlite clusters share one self-signed certificate, which OpenSSL marks as a CA certificate. rustls does not accept a
//! CA certificate as an end-entity certificate. A certificate that is in the trust store byte for byte is therefore
//! pinned: it bypasses the verification by rustls.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::verify_tls13_signature;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error as TlsError,
    PeerIncompatible, RootCertStore, SignatureScheme,
};

use crate::revocation::{RevocationList, digests};
use crate::{Details, Error, Known, provider};

/// The trusted certificates and the revocation list.
#[derive(Debug, Clone)]
pub(crate) struct TrustStore {
    pinned: Arc<[(CertificateDer<'static>, Details)]>,
    authorities: Arc<RootCertStore>,
    revoked: Arc<RevocationList>,
    /// Only nodes have it.
    known: Option<Arc<Known>>,
}

impl TrustStore {
    pub(crate) fn new(
        certificates: Vec<CertificateDer<'static>>,
        mut revoked: RevocationList,
        known: Option<Arc<Known>>,
    ) -> Result<Self, Error> {
        revoked
            .0
            .extend(known.iter().flat_map(|it| it.revoked.iter().cloned()));
        let mut authorities = RootCertStore::empty();
        let mut pinned = Vec::new();
        for certificate in certificates {
            let details = Details::of(&certificate)?;
            if details.is_authority && !digests(&certificate).any(|it| revoked.0.contains(&it)) {
                authorities.add(certificate.clone())?;
            }
            pinned.push((certificate, details));
        }
        Ok(Self {
            pinned: pinned.into(),
            authorities: Arc::new(authorities),
            revoked: Arc::new(revoked),
            known,
        })
    }

    /// Fails if a certificate or one of its intermediates is revoked. Returns the time at which they must be valid.
    fn check_revocation(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<UnixTime, TlsError> {
        let mut digests = intermediates.iter().chain([certificate]).flat_map(digests);
        if !self.revoked.0.is_empty() && digests.any(|it| self.revoked.0.contains(&it)) {
            return Err(CertificateError::Revoked.into());
        }
        Ok(self
            .known
            .as_ref()
            .map_or(now, |it| it.time_for(certificate, intermediates, now)))
    }

    pub(crate) fn lists(&self, certificate: &CertificateDer<'_>) -> bool {
        self.pinned.iter().any(|(pinned, _)| pinned == certificate)
    }

    /// Returns whether this exact certificate is in the store. Fails if it is, but `now` is outside its validity
    /// period.
    fn is_pinned(&self, certificate: &CertificateDer<'_>, now: UnixTime) -> Result<bool, TlsError> {
        let mut pinned = self.pinned.iter();
        let Some((_, details)) = pinned.find(|(pinned, _)| pinned == certificate) else {
            return Ok(false);
        };
        let now = SystemTime::UNIX_EPOCH + Duration::from_secs(now.as_secs());
        if details.is_valid(now) {
            Ok(true)
        } else if now < details.from {
            Err(CertificateError::NotValidYet.into())
        } else {
            Err(CertificateError::Expired.into())
        }
    }
}

/// The handshake signature methods that all verifiers share.
macro_rules! handshake_signature_methods {
    () => {
        fn verify_tls12_signature(
            &self,
            _message: &[u8],
            _certificate: &CertificateDer<'_>,
            _signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, TlsError> {
            Err(PeerIncompatible::Tls12NotOffered.into())
        }

        fn verify_tls13_signature(
            &self,
            message: &[u8],
            certificate: &CertificateDer<'_>,
            signature: &DigitallySignedStruct,
        ) -> Result<HandshakeSignatureValid, TlsError> {
            let algorithms = provider().signature_verification_algorithms;
            verify_tls13_signature(message, certificate, signature, &algorithms)
        }

        fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
            provider()
                .signature_verification_algorithms
                .supported_schemes()
        }
    };
}

pub(crate) use handshake_signature_methods;

/// Verifies server certificates.
#[derive(Debug)]
pub(crate) struct ServerVerifier {
    trusted: TrustStore,
    signed: Option<Arc<WebPkiServerVerifier>>,
}

impl ServerVerifier {
    pub(crate) fn new(trusted: TrustStore) -> Result<Self, Error> {
        let authorities = Arc::clone(&trusted.authorities);
        let signed = (!authorities.is_empty()).then(|| {
            WebPkiServerVerifier::builder_with_provider(authorities, provider())
                .build()
                .map_err(|error| TlsError::General(error.to_string()))
        });
        Ok(Self {
            trusted,
            signed: signed.transpose()?,
        })
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, TlsError> {
        let now = self
            .trusted
            .check_revocation(certificate, intermediates, now)?;
        if self.trusted.is_pinned(certificate, now)? {
            return Ok(ServerCertVerified::assertion());
        }
        let signed = self.signed.as_ref();
        let signed = signed.ok_or(CertificateError::UnknownIssuer)?;
        let is_member = || {
            self.trusted
                .known
                .as_ref()
                .is_some_and(|it| it.is_member(certificate))
        };
        match signed.verify_server_cert(certificate, intermediates, name, ocsp, now) {
            // The name is checked last.
            Err(TlsError::InvalidCertificate(CertificateError::NotValidForNameContext {
                ..
            })) if is_member() => Ok(ServerCertVerified::assertion()),
            verified => verified,
        }
    }

    handshake_signature_methods!();
}

/// Verifies client certificates, which are optional.
#[derive(Debug)]
pub(crate) struct ClientVerifier {
    trusted: TrustStore,
    signed: Option<Arc<dyn ClientCertVerifier>>,
}

impl ClientVerifier {
    pub(crate) fn new(trusted: TrustStore) -> Result<Self, Error> {
        let authorities = Arc::clone(&trusted.authorities);
        let signed = (!authorities.is_empty()).then(|| {
            WebPkiClientVerifier::builder_with_provider(authorities, provider())
                .build()
                .map_err(|error| TlsError::General(error.to_string()))
        });
        Ok(Self {
            trusted,
            signed: signed.transpose()?,
        })
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    /// Sends no hints, because a client would withhold a certificate that none of the hinted authorities has signed.
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, TlsError> {
        let now = self
            .trusted
            .check_revocation(certificate, intermediates, now)?;
        if self.trusted.is_pinned(certificate, now)? {
            return Ok(ClientCertVerified::assertion());
        }
        let signed = self.signed.as_ref();
        let signed = signed.ok_or(CertificateError::UnknownIssuer)?;
        signed.verify_client_cert(certificate, intermediates, now)
    }

    handshake_signature_methods!();
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]

    use rustls::pki_types::pem::PemObject;

    use super::*;
    use crate::shared;

    /// Pinning does not extend a certificate's validity.
    #[test]
    fn pinned_certificates_expire() {
        let day = Duration::from_secs(24 * 60 * 60);
        let issued = shared(&["localhost".to_owned()], day).unwrap();
        let certificate = CertificateDer::from_pem_slice(issued.certificate.as_bytes()).unwrap();
        let trusted =
            TrustStore::new(vec![certificate.clone()], RevocationList::default(), None).unwrap();
        let clients = ClientVerifier::new(trusted).unwrap();
        let at = |days: u64| {
            let now = UnixTime::now().as_secs() + days * day.as_secs();
            let now = UnixTime::since_unix_epoch(Duration::from_secs(now));
            clients.verify_client_cert(&certificate, &[], now)
        };
        at(0).unwrap();
        let expired = TlsError::InvalidCertificate(CertificateError::Expired);
        assert_eq!(at(2).unwrap_err(), expired);
    }
}
