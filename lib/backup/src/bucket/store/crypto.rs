//! The cryptography that `object_store` requires, in pure Rust.

use ferrolite_tls::rustls::pki_types::PrivatePkcs8KeyDer;
use ferrolite_tls::rustls::pki_types::pem::PemObject;
use hmac::{Hmac, KeyInit, Mac};
use object_store::Result;
use object_store::client::{
    CryptoProvider, DigestAlgorithm, DigestContext, HmacContext, Signer, SigningAlgorithm,
};
use rsa::PrivateKey;
use rsa::pkcs8::DecodePrivateKey;
use sha2::{Digest, Sha256};

#[derive(Debug)]
pub(super) struct Crypto;

impl CryptoProvider for Crypto {
    fn digest(&self, algorithm: DigestAlgorithm) -> Result<Box<dyn DigestContext>> {
        match algorithm {
            DigestAlgorithm::Sha256 => Ok(Box::new(Context::new(Sha256::new()))),
            _ => Err(failed("unsupported digest algorithm")),
        }
    }

    fn hmac(&self, algorithm: DigestAlgorithm, secret: &[u8]) -> Result<Box<dyn HmacContext>> {
        match (algorithm, Hmac::<Sha256>::new_from_slice(secret)) {
            (DigestAlgorithm::Sha256, Ok(hmac)) => Ok(Box::new(Context::new(hmac))),
            _ => Err(failed("unsupported HMAC algorithm")),
        }
    }

    fn sign(&self, algorithm: SigningAlgorithm, pem: &[u8]) -> Result<Box<dyn Signer>> {
        let key = PrivatePkcs8KeyDer::from_pem_slice(pem).ok();
        let key = key.and_then(|key| PrivateKey::from_pkcs8_der(key.secret_pkcs8_der()).ok());
        match (algorithm, key) {
            (SigningAlgorithm::RS256, Some(key)) => Ok(Box::new(RsaSigner(key))),
            _ => Err(failed("expected an RSA key in PKCS #8 format")),
        }
    }
}

struct Context<T> {
    state: T,
    output: [u8; 32],
}

impl<T> Context<T> {
    fn new(state: T) -> Self {
        let output = [0; 32];
        Self { state, output }
    }
}

impl DigestContext for Context<Sha256> {
    fn update(&mut self, data: &[u8]) {
        Digest::update(&mut self.state, data);
    }

    fn finish(&mut self) -> Result<&[u8]> {
        self.output = self.state.clone().finalize().into();
        Ok(&self.output)
    }
}

impl HmacContext for Context<Hmac<Sha256>> {
    fn update(&mut self, data: &[u8]) {
        Mac::update(&mut self.state, data);
    }

    fn finish(&mut self) -> Result<&[u8]> {
        self.output = self.state.clone().finalize().into_bytes().into();
        Ok(&self.output)
    }
}

struct RsaSigner(PrivateKey);

impl Signer for RsaSigner {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>> {
        let random = &mut getrandom::SysRng;
        let signature = self.0.pkcs1v15_sign_with_rng::<Sha256, _>(random, message);
        let signature = signature.map_err(|error| failed(&error.to_string()))?;
        Ok(AsRef::<[u8]>::as_ref(&signature).to_vec())
    }
}

fn failed(why: &str) -> object_store::Error {
    object_store::Error::Generic {
        store: "cryptography",
        source: why.into(),
    }
}
