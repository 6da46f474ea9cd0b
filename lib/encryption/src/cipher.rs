//! The two AEADs. Both have nonces of 192 bits, which are long enough to be chosen at random without a limit on their number.

use std::{fmt, io};

use chacha20poly1305::{AeadInPlace, KeyInit as _, XChaCha20Poly1305};
use xaes_256_gcm::Xaes256Gcm;
use xaes_256_gcm::aead::{AeadInOut, KeyInit as _};

pub(crate) const KEY_BYTES: usize = 32;
pub(crate) const NONCE_BYTES: usize = 24;
pub(crate) const TAG_BYTES: usize = 16;

/// The algorithm of a data key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Cipher {
    /// XAES-256-GCM, as specified by C2SP.
    XAes256Gcm = 1,
    /// XChaCha20-Poly1305, which is faster on processors without AES instructions.
    XChaCha20Poly1305 = 2,
}

impl Cipher {
    /// All ciphers.
    pub const ALL: [Self; 2] = [Self::XAes256Gcm, Self::XChaCha20Poly1305];

    /// The best choice for this processor. Every processor can read both.
    #[must_use]
    pub fn fastest() -> Self {
        #[cfg(any(target_arch = "x86", target_arch = "x86_64"))]
        if is_x86_feature_detected!("aes") && is_x86_feature_detected!("pclmulqdq") {
            return Self::XAes256Gcm;
        }
        #[cfg(target_arch = "aarch64")]
        if std::arch::is_aarch64_feature_detected!("aes") {
            return Self::XAes256Gcm;
        }
        Self::XChaCha20Poly1305
    }

    /// The name in options and in the status.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::XAes256Gcm => "xaes-256-gcm",
            Self::XChaCha20Poly1305 => "xchacha20-poly1305",
        }
    }
}

/// Fills `bytes` from the operating system. A generator in this process would repeat itself in a restored or cloned virtual machine.
pub(crate) fn fill_random(bytes: &mut [u8]) -> io::Result<()> {
    getrandom::fill(bytes).map_err(|error| io::Error::other(format!("no random numbers: {error}")))
}

/// A cipher with its key. It works in place on a message that is laid out as nonce, text and tag.
pub(crate) enum Aead {
    Aes(Box<Xaes256Gcm>),
    ChaCha(XChaCha20Poly1305),
}

impl fmt::Debug for Aead {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Aead")
    }
}

type Parts<'a> = (
    &'a mut [u8; NONCE_BYTES],
    &'a mut [u8],
    &'a mut [u8; TAG_BYTES],
);

fn parts(message: &mut [u8]) -> Option<Parts<'_>> {
    let (nonce, rest) = message.split_first_chunk_mut()?;
    let (text, tag) = rest.split_last_chunk_mut()?;
    Some((nonce, text, tag))
}

impl Aead {
    pub(crate) fn new(cipher: Cipher, key: &[u8; KEY_BYTES]) -> Self {
        match cipher {
            Cipher::XAes256Gcm => Self::Aes(Box::new(Xaes256Gcm::new(key.into()))),
            Cipher::XChaCha20Poly1305 => Self::ChaCha(XChaCha20Poly1305::new(key.into())),
        }
    }

    /// Encrypts the text of a message. `nonce` must be fresh from [`fill_random`].
    pub(crate) fn seal(
        &self,
        nonce: &[u8; NONCE_BYTES],
        context: &[u8],
        message: &mut [u8],
    ) -> io::Result<()> {
        let (stored_nonce, text, stored_tag) = parts(message).ok_or(io::ErrorKind::InvalidInput)?;
        let tag = match self {
            Self::Aes(aead) => aead
                .encrypt_inout_detached(nonce.into(), context, text.into())
                .ok()
                .map(Into::into),
            Self::ChaCha(aead) => aead
                .encrypt_in_place_detached(nonce.into(), context, text)
                .ok()
                .map(Into::into),
        };
        (*stored_nonce, *stored_tag) = (*nonce, tag.ok_or(io::ErrorKind::InvalidInput)?);
        Ok(())
    }

    /// Decrypts the text of a message, unless it fails authentication.
    pub(crate) fn open<'a>(&self, context: &[u8], message: &'a mut [u8]) -> Option<&'a mut [u8]> {
        let (&mut ref nonce, text, &mut ref tag) = parts(message)?;
        let is_authentic = match self {
            Self::Aes(aead) => aead
                .decrypt_inout_detached(nonce.into(), context, text.into(), tag.into())
                .is_ok(),
            Self::ChaCha(aead) => aead
                .decrypt_in_place_detached(nonce.into(), context, text, tag.into())
                .is_ok(),
        };
        is_authentic.then_some(text)
    }
}
