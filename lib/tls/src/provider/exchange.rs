//! Key exchange on X25519 and P-256.

use p256::elliptic_curve::Generate;
use p256::elliptic_curve::ecdh::diffie_hellman;
use p256::elliptic_curve::sec1::ToSec1Point;
use rustls::crypto::{ActiveKeyExchange, GetRandomFailed, SharedSecret, SupportedKxGroup};
use rustls::{Error, NamedGroup, PeerMisbehaved};
use x25519_dalek::{PublicKey, StaticSecret};

/// A curve and its key generation function.
#[derive(Debug)]
pub(super) struct Group {
    name: NamedGroup,
    start: fn() -> Result<Box<dyn Secret>, GetRandomFailed>,
}

pub(super) static X25519: Group = Group {
    name: NamedGroup::X25519,
    start: || {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes).map_err(|_| GetRandomFailed)?;
        Ok(Box::new(StaticSecret::from(bytes)))
    },
};

pub(super) static P256: Group = Group {
    name: NamedGroup::secp256r1,
    start: || {
        let secret = p256::SecretKey::try_generate_from_rng(&mut getrandom::SysRng);
        Ok(Box::new(secret.map_err(|_| GetRandomFailed)?))
    },
};

impl SupportedKxGroup for Group {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let secret = (self.start)()?;
        Ok(Box::new(Exchange {
            name: self.name,
            public: secret.public(),
            secret,
        }))
    }

    fn name(&self) -> NamedGroup {
        self.name
    }
}

/// An ephemeral secret key for one exchange.
pub(super) trait Secret: Send + Sync {
    fn public(&self) -> Vec<u8>;

    /// Computes the shared secret, or returns `None` if the peer's key is invalid.
    fn agree(&self, peer: &[u8]) -> Option<SharedSecret>;
}

impl Secret for StaticSecret {
    fn public(&self) -> Vec<u8> {
        PublicKey::from(self).as_bytes().to_vec()
    }

    fn agree(&self, peer: &[u8]) -> Option<SharedSecret> {
        let peer: [u8; 32] = peer.try_into().ok()?;
        let shared = self.diffie_hellman(&PublicKey::from(peer));
        // Low-order points yield the same, publicly known secret for every key.
        shared
            .was_contributory()
            .then(|| SharedSecret::from(shared.as_bytes().as_slice()))
    }
}

impl Secret for p256::SecretKey {
    fn public(&self) -> Vec<u8> {
        self.public_key().to_sec1_point(false).as_bytes().to_vec()
    }

    fn agree(&self, peer: &[u8]) -> Option<SharedSecret> {
        // TLS 1.3 allows only uncompressed points.
        if peer.first() != Some(&4) {
            return None;
        }
        let peer = p256::PublicKey::from_sec1_bytes(peer).ok()?;
        let shared = diffie_hellman(self.to_nonzero_scalar(), peer.as_affine());
        Some(SharedSecret::from(shared.raw_secret_bytes().as_slice()))
    }
}

struct Exchange {
    name: NamedGroup,
    public: Vec<u8>,
    secret: Box<dyn Secret>,
}

impl ActiveKeyExchange for Exchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        self.secret
            .agree(peer)
            .ok_or_else(|| PeerMisbehaved::InvalidKeyShare.into())
    }

    fn pub_key(&self) -> &[u8] {
        &self.public
    }

    fn group(&self) -> NamedGroup {
        self.name
    }
}
