//! Encryption keys and their derivation from a secret.

use std::fmt;

use argon2::{Algorithm, Argon2, Params, Version};
use chacha20poly1305::{ChaCha20Poly1305, KeyInit};

use crate::mac::mac;
use crate::{Cluster, Error};

/// The encryption key of a cluster's backup.
///
/// It is derived from a random secret or a passphrase. The derivation is deliberately slow and needs 64 MiB of memory,
/// to resist brute-force attacks. The cluster id is the salt, so the same passphrase gives each cluster a different
/// key.
#[derive(Clone)]
pub struct Key(pub(super) [u8; 32]);

/// Omits the key material.
impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(…)")
    }
}

impl Key {
    /// Derives the key for a cluster's backups from a secret. This takes a few hundred milliseconds.
    ///
    /// # Errors
    /// Returns [`Error::Setting`] if the secret is too short.
    pub fn new(secret: &[u8], cluster: Cluster) -> Result<Self, Error> {
        const MIN_SECRET_BYTES: usize = 8;
        if secret.len() < MIN_SECRET_BYTES {
            let why = format!("the secret must have at least {MIN_SECRET_BYTES} characters");
            return Err(Error::setting("key", why));
        }
        let failed = |error: argon2::Error| Error::setting("key", error.to_string());
        let costs = Params::new(64 << 10, 3, 1, Some(32)).map_err(failed)?;
        let argon2 = Argon2::new(Algorithm::Argon2id, Version::V0x13, costs);
        let salt = format!("ferrolite backup {cluster}");
        let mut key = [0; 32];
        let made = argon2.hash_password_into(secret, salt.as_bytes(), &mut key);
        made.map_err(failed)?;
        Ok(Self(key))
    }

    /// Returns a fingerprint that identifies the key without revealing it.
    pub(crate) fn fingerprint(&self) -> [u8; 8] {
        let fingerprint = mac(&self.0, &[b"mark"]);
        fingerprint.first_chunk().copied().unwrap_or_default()
    }

    /// Returns the cipher for the object with this header. Each object has its own key.
    pub(crate) fn cipher(&self, header: &[u8]) -> ChaCha20Poly1305 {
        ChaCha20Poly1305::new(&mac(&self.0, &[b"object", header]).into())
    }
}
