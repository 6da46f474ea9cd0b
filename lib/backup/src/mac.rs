//! HMAC-SHA-256, used for key derivation.

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

/// Returns the MAC of the concatenation of `words`.
pub(crate) fn mac(key: &[u8], words: &[&[u8]]) -> [u8; 32] {
    // HMAC accepts keys of any length.
    let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(key) else {
        unreachable!("HMAC takes every key")
    };
    for word in words {
        mac.update(word);
    }
    mac.finalize().into_bytes().into()
}
