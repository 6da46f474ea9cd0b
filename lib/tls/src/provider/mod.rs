//! A pure-Rust cryptography provider for rustls. It supports only TLS 1.3.

mod cipher;
mod exchange;
mod hash;
mod sign;
#[cfg(test)]
mod tests;
mod verify;

use std::sync::{Arc, LazyLock};

use rustls::crypto::{CryptoProvider, GetRandomFailed, SecureRandom};

static PROVIDER: LazyLock<Arc<CryptoProvider>> = LazyLock::new(|| {
    Arc::new(CryptoProvider {
        cipher_suites: cipher::suites(),
        kx_groups: vec![&exchange::X25519, &exchange::P256],
        signature_verification_algorithms: verify::ALGORITHMS,
        secure_random: &SystemRandom,
        key_provider: &sign::Keys,
    })
});

/// Returns the provider, for building a custom rustls configuration.
#[must_use]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::clone(&PROVIDER)
}

pub(crate) use cipher::has_aes;

#[derive(Debug)]
struct SystemRandom;

impl SecureRandom for SystemRandom {
    fn fill(&self, bytes: &mut [u8]) -> Result<(), GetRandomFailed> {
        getrandom::fill(bytes).map_err(|_| GetRandomFailed)
    }
}
