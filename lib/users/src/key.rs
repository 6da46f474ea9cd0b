//! Parsing and validation of the Ed25519 public keys of token issuers.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ed25519_dalek::VerifyingKey;
use ed25519_dalek::pkcs8::DecodePublicKey;

use crate::bearer::Key;

/// An error in parsing a public key.
#[derive(Debug, Clone, thiserror::Error)]
pub enum KeyError {
    /// The input is a private key, which only the issuer should have.
    #[error("this is a private key: the cluster needs the public key (openssl pkey -pubout)")]
    Private,
    /// The input is not a usable Ed25519 public key.
    #[error("not an Ed25519 public key: expected PEM or 32 bytes in URL-safe base64")]
    Other,
}

impl Key {
    /// Parses a key from PEM, or from its 32 bytes in URL-safe base64.
    ///
    /// # Errors
    /// Returns [`KeyError::Private`] for a private key and [`KeyError::Other`] for any other invalid input.
    pub fn read(text: &str) -> Result<Self, KeyError> {
        let text = text.trim();
        if text.contains("PRIVATE KEY-----") {
            return Err(KeyError::Private);
        }
        let key = match text.strip_prefix("-----BEGIN PUBLIC KEY-----") {
            Some(rest) => {
                let content = rest.strip_suffix("-----END PUBLIC KEY-----");
                let content = content.ok_or(KeyError::Other)?;
                let content: String = content.split_ascii_whitespace().collect();
                let der = STANDARD.decode(content).map_err(|_| KeyError::Other)?;
                let key = VerifyingKey::from_public_key_der(&der);
                key.ok().and_then(|key| Self::of(key.as_bytes()))
            }
            None => {
                let bytes = URL_SAFE_NO_PAD.decode(text.trim_end_matches('='));
                bytes.ok().and_then(|bytes| Self::of(&bytes))
            }
        };
        key.ok_or(KeyError::Other)
    }

    /// Creates a key from its stored bytes, or returns `None` if they are not a usable key.
    #[must_use]
    pub fn of(bytes: &[u8]) -> Option<Self> {
        let key = VerifyingKey::from_bytes(bytes.try_into().ok()?).ok()?;
        // Signatures under a weak key can be forged.
        (!key.is_weak()).then_some(Self(key.to_bytes()))
    }
}
