//! Keys, their text forms, and the certificates that they sign for each other.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use hmac::{Hmac, KeyInit, Mac};
use p256::ecdsa::signature::Verifier;
use p256::ecdsa::{Signature, SigningKey, VerifyingKey};
use p256::pkcs8::{EncodePrivateKey, EncodePublicKey, LineEnding};
use rustls::pki_types::{CertificateDer, PrivatePkcs8KeyDer};
use sha2::{Digest, Sha256};
use x509_cert::Certificate;
use x509_cert::der::{Decode, Encode, EncodePem};
use x509_cert::name::Name;

use crate::issue::{self, Template, authority_template, common_name, failed, leaf_template};
use crate::{Error, Issued, Purpose, provider};

/// The lifetime of a server's certificate. It matters only to clients that have a CA file.
const SERVER_LIFETIME: Duration = Duration::from_secs(90 * 24 * 60 * 60);

/// A private key for ECDSA on P-256.
#[derive(Clone, PartialEq, Eq)]
pub struct Key(SigningKey);

/// The public half of a [`Key`]. Its text is the compressed point in hexadecimal.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PublicKey(VerifyingKey);

/// The SHA-256 hash of a public key of any type, as certificates encode it. Its text is hexadecimal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Fingerprint(pub [u8; 32]);

impl Key {
    /// Generates a key.
    ///
    /// # Errors
    /// Returns [`Error::Making`] if the system's random number generator fails.
    pub fn random() -> Result<Self, Error> {
        issue::new_key().map(Self)
    }

    /// Derives a key from uniformly random bytes. This is the first block of HKDF-Expand (RFC 5869) with `purpose` as its info. One
    /// result in 2³² is no valid key; the next attempt appends a zero to the info.
    pub(super) fn derive(secret: &[u8; 32], purpose: &str) -> Self {
        let mut info = purpose.as_bytes().to_vec();
        loop {
            if let Ok(hmac) = Hmac::<Sha256>::new_from_slice(secret)
                && let Ok(key) = SigningKey::from_slice(
                    &hmac
                        .chain_update(&info)
                        .chain_update([1])
                        .finalize()
                        .into_bytes(),
                )
            {
                return Self(key);
            }
            info.push(0);
        }
    }

    /// Returns the key in hexadecimal, which [`FromStr`] reads.
    #[must_use]
    pub fn expose(&self) -> String {
        hex::encode(self.0.to_bytes())
    }

    /// Returns the public half.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        PublicKey(*self.0.verifying_key())
    }

    /// Returns the certificate of a CA with this key, in PEM format. It never expires, and is the same on each call.
    ///
    /// # Errors
    /// Returns [`Error::Making`] if it cannot be encoded.
    pub fn authority_pem(&self) -> Result<String, Error> {
        let template = authority_template(&self.public().name()?)?;
        Ok(template
            .sign_for(&self.public().0, &self.0, None)?
            .to_pem(LineEnding::LF)?)
    }

    /// Returns this key with a self-signed client certificate that never expires, and the hash by which a cluster knows it.
    ///
    /// # Errors
    /// Returns [`Error::Making`] if they cannot be encoded.
    pub fn client_certificate(&self) -> Result<(Issued, Fingerprint), Error> {
        // Go's clients of dqlite expect the server to have the first name of their own certificate.
        let template = leaf_template(
            &["localhost".to_owned()],
            &common_name("localhost")?,
            Purpose::Client,
        )?;
        let certificate = template.sign_for(&self.public().0, &self.0, None)?;
        Ok((
            Issued::new(&certificate, &self.0)?,
            self.public().fingerprint(),
        ))
    }

    /// Signs a server certificate for `names`.
    pub(super) fn certify(
        &self,
        key: PublicKey,
        names: &[String],
    ) -> Result<CertificateDer<'static>, Error> {
        let template = leaf_template(names, &self.public().name()?, Purpose::Node)?;
        let until = SystemTime::now() + SERVER_LIFETIME;
        Ok(template
            .sign_for(&key.0, &self.0, Some(until))?
            .to_der()?
            .into())
    }

    /// Signs an endorsement of `key`.
    pub(super) fn endorse(&self, key: PublicKey) -> Result<CertificateDer<'static>, Error> {
        let template = Template::new(&key.name()?, &self.public().name()?);
        Ok(template.sign_for(&key.0, &self.0, None)?.to_der()?.into())
    }

    pub(super) fn signer(&self) -> Result<Arc<dyn rustls::sign::SigningKey>, Error> {
        let der = self.0.to_pkcs8_der().map_err(failed)?;
        let der = PrivatePkcs8KeyDer::from(der.as_bytes().to_vec());
        Ok(provider().key_provider.load_private_key(der.into())?)
    }
}

impl PublicKey {
    /// Returns the fingerprint that certificates for this key have.
    #[must_use]
    pub fn fingerprint(self) -> Fingerprint {
        let der = self.0.to_public_key_der().map(|it| it.into_vec());
        Fingerprint(Sha256::digest(der.unwrap_or_default()).into())
    }

    /// Whether `chain` has a certificate from this key for the key of its first certificate. Names and dates are ignored.
    #[must_use]
    pub fn endorses(self, chain: &[CertificateDer<'_>]) -> bool {
        let (Ok(issuer), Some(subject)) = (self.name(), chain.first().and_then(Fingerprint::of))
        else {
            return false;
        };
        // Only one signature is checked, however long the chain is.
        let mut certificates = chain
            .iter()
            .filter_map(|der| Certificate::from_der(der).ok());
        let found = certificates.find(|it| *it.tbs_certificate().issuer() == issuer);
        found.is_some_and(|found| {
            let signed = found.tbs_certificate().to_der().ok();
            let signature = Signature::from_der(found.signature().raw_bytes()).ok();
            Fingerprint::of_parsed(&found) == Some(subject)
                && signed
                    .zip(signature)
                    .is_some_and(|(signed, signature)| self.0.verify(&signed, &signature).is_ok())
        })
    }

    fn name(self) -> Result<Name, Error> {
        common_name(&format!("Ferrolite {:.32}", self.fingerprint().to_string()))
    }
}

impl Fingerprint {
    /// Returns the fingerprint of a certificate's key, unless the certificate is malformed.
    #[must_use]
    pub fn of(certificate: &CertificateDer<'_>) -> Option<Self> {
        Self::of_parsed(&Certificate::from_der(certificate).ok()?)
    }

    fn of_parsed(certificate: &Certificate) -> Option<Self> {
        let key = certificate
            .tbs_certificate()
            .subject_public_key_info()
            .to_der()
            .ok()?;
        Some(Self(Sha256::digest(key).into()))
    }
}

pub(super) fn from_hex<const N: usize>(text: &str) -> Result<[u8; N], Error> {
    let mut bytes = [0; N];
    hex::decode_to_slice(text, &mut bytes).map_err(|_| Error::Text("a key"))?;
    Ok(bytes)
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(…)")
    }
}

impl FromStr for Key {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        SigningKey::from_slice(&from_hex::<32>(text)?)
            .map(Self)
            .map_err(|_| Error::Text("a key"))
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0.to_sec1_point(true)))
    }
}

impl FromStr for PublicKey {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        VerifyingKey::from_sec1_bytes(&from_hex::<33>(text)?)
            .map(Self)
            .map_err(|_| Error::Text("a key"))
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl FromStr for Fingerprint {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        from_hex(text).map(Self)
    }
}
