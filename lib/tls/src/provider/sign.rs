//! Private keys and signing. Keys may be in PKCS#8 format, or in the older PKCS#1 (RSA) and SEC1 (ECDSA) formats.

use std::sync::Arc;

use p256::pkcs8::{DecodePrivateKey, EncodePublicKey};
use rsa::PrivateKey as RsaPrivateKey;
use rsa::pkcs1::DecodeRsaPrivateKey;
use rsa::signature::Signer as _;
use rustls::crypto::KeyProvider;
use rustls::pki_types::{PrivateKeyDer, SubjectPublicKeyInfoDer};
use rustls::sign::{Signer, SigningKey};
use rustls::{Error, SignatureAlgorithm, SignatureScheme};
use sha2::{Sha256, Sha384, Sha512};

#[derive(Debug)]
pub(super) struct Keys;

impl KeyProvider for Keys {
    fn load_private_key(&self, key: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        let private = match &key {
            PrivateKeyDer::Pkcs8(key) => pkcs8(key.secret_pkcs8_der()),
            PrivateKeyDer::Pkcs1(key) => RsaPrivateKey::from_pkcs1_der(key.secret_pkcs1_der())
                .ok()
                .map(Private::Rsa),
            PrivateKeyDer::Sec1(key) => sec1(key.secret_sec1_der()),
            _ => None,
        };
        let private = private.ok_or_else(|| {
            Error::General(
                "unsupported private key: expected ECDSA P-256 or P-384, Ed25519, or RSA up to 4096 bits"
                    .to_owned(),
            )
        })?;
        let public = private
            .public()
            .ok_or_else(|| Error::General("cannot derive the public key".to_owned()))?;
        Ok(Arc::new(Loaded {
            private: Arc::new(private),
            public,
        }))
    }
}

enum Private {
    P256(p256::ecdsa::SigningKey),
    P384(p384::ecdsa::SigningKey),
    Ed25519(ed25519_dalek::SigningKey),
    Rsa(RsaPrivateKey),
}

fn pkcs8(der: &[u8]) -> Option<Private> {
    let p256 = || p256::ecdsa::SigningKey::from_pkcs8_der(der).map(Private::P256);
    let p384 = || p384::ecdsa::SigningKey::from_pkcs8_der(der).map(Private::P384);
    let ed25519 = || ed25519_dalek::SigningKey::from_pkcs8_der(der).map(Private::Ed25519);
    let rsa = || RsaPrivateKey::from_pkcs8_der(der).map(Private::Rsa);
    p256()
        .or_else(|_| p384())
        .or_else(|_| ed25519())
        .or_else(|_| rsa())
        .ok()
}

fn sec1(der: &[u8]) -> Option<Private> {
    let p256 = || p256::SecretKey::from_sec1_der(der).map(|key| Private::P256(key.into()));
    let p384 = || p384::SecretKey::from_sec1_der(der).map(|key| Private::P384(key.into()));
    p256().or_else(|_| p384()).ok()
}

impl Private {
    fn public(&self) -> Option<Vec<u8>> {
        let public = match self {
            Self::P256(key) => key.verifying_key().to_public_key_der(),
            Self::P384(key) => key.verifying_key().to_public_key_der(),
            Self::Ed25519(key) => key.verifying_key().to_public_key_der(),
            Self::Rsa(key) => key.as_public_key().to_public_key_der(),
        };
        Some(public.ok()?.into_vec())
    }

    fn schemes(&self) -> &'static [SignatureScheme] {
        match self {
            Self::P256(_) => &[SignatureScheme::ECDSA_NISTP256_SHA256],
            Self::P384(_) => &[SignatureScheme::ECDSA_NISTP384_SHA384],
            Self::Ed25519(_) => &[SignatureScheme::ED25519],
            Self::Rsa(_) => &[
                SignatureScheme::RSA_PSS_SHA256,
                SignatureScheme::RSA_PSS_SHA384,
                SignatureScheme::RSA_PSS_SHA512,
            ],
        }
    }

    fn sign(&self, scheme: SignatureScheme, message: &[u8]) -> Option<Vec<u8>> {
        let random = &mut getrandom::SysRng;
        match self {
            Self::P256(key) => {
                let signature: p256::ecdsa::Signature = key.try_sign(message).ok()?;
                Some(signature.to_der().as_bytes().to_vec())
            }
            Self::P384(key) => {
                let signature: p384::ecdsa::Signature = key.try_sign(message).ok()?;
                Some(signature.to_der().as_bytes().to_vec())
            }
            Self::Ed25519(key) => Some(key.try_sign(message).ok()?.to_vec()),
            Self::Rsa(key) => match scheme {
                SignatureScheme::RSA_PSS_SHA512 => {
                    key.pss_sign_with_rng::<Sha512, _>(random, message)
                }
                SignatureScheme::RSA_PSS_SHA384 => {
                    key.pss_sign_with_rng::<Sha384, _>(random, message)
                }
                _ => key.pss_sign_with_rng::<Sha256, _>(random, message),
            }
            .ok(),
        }
    }
}

struct Loaded {
    private: Arc<Private>,
    public: Vec<u8>,
}

impl std::fmt::Debug for Loaded {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "a private key of {:?}", self.algorithm())
    }
}

impl SigningKey for Loaded {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        let mut schemes = self.private.schemes().iter();
        let scheme = *schemes.find(|scheme| offered.contains(scheme))?;
        Some(Box::new(Signing {
            private: Arc::clone(&self.private),
            scheme,
        }))
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(SubjectPublicKeyInfoDer::from(self.public.as_slice()))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        match *self.private {
            Private::P256(_) | Private::P384(_) => SignatureAlgorithm::ECDSA,
            Private::Ed25519(_) => SignatureAlgorithm::ED25519,
            Private::Rsa(_) => SignatureAlgorithm::RSA,
        }
    }
}

struct Signing {
    private: Arc<Private>,
    scheme: SignatureScheme,
}

impl std::fmt::Debug for Signing {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "a signature of {:?}", self.scheme)
    }
}

impl Signer for Signing {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        self.private
            .sign(self.scheme, message)
            .ok_or_else(|| Error::General("the private key cannot sign".to_owned()))
    }

    fn scheme(&self) -> SignatureScheme {
        self.scheme
    }
}
