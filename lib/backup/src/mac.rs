//! HMAC-SHA-256, from which keys are made and by which requests are signed.

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

/// The code of some words, one after the other.
pub(crate) fn mac(key: &[u8], words: &[&[u8]]) -> [u8; 32] {
    // A key of any length is right.
    let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(key) else {
        unreachable!("HMAC takes every key")
    };
    for word in words {
        mac.update(word);
    }
    mac.finalize().into_bytes().into()
}
