//! The secret that encrypts a backup, and the keys that are made of it.

use std::fmt;

use argon2::{Algorithm, Argon2, Params, Version};
use chacha20poly1305::{ChaCha20Poly1305, KeyInit};

use crate::mac::mac;
use crate::{Cluster, Error};

/// The key of a cluster's backup.
///
/// It is made of a secret of any kind, a long random one or a passphrase, in a way that takes time and 64 MiB of memory, so that a
/// passphrase is not soon found by trying. The number of the cluster goes into it: the same passphrase gives each another key.
#[derive(Clone)]
pub struct Key(pub(super) [u8; 32]);

/// It is a secret.
impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Key(…)")
    }
}

impl Key {
    /// The key that a secret gives for the backups of a cluster. It takes some tenths of a second.
    ///
    /// # Errors
    /// If the secret is too short to be one.
    pub fn new(secret: &[u8], cluster: Cluster) -> Result<Self, Error> {
        const MIN_SECRET_BYTES: usize = 8;
        if secret.len() < MIN_SECRET_BYTES {
            let why = format!("a secret has {MIN_SECRET_BYTES} characters at least");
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

    /// Tells keys apart without telling anything about them.
    pub(crate) fn fingerprint(&self) -> [u8; 8] {
        let fingerprint = mac(&self.0, &[b"mark"]);
        fingerprint.first_chunk().copied().unwrap_or_default()
    }

    /// The cipher of the object with this header, which nothing else is encrypted with.
    pub(crate) fn cipher(&self, header: &[u8]) -> ChaCha20Poly1305 {
        ChaCha20Poly1305::new(&mac(&self.0, &[b"object", header]).into())
    }
}
