//! Hash functions: SHA-256, SHA-384 and their HMACs.

use std::marker::PhantomData;

use hmac::{Hmac, KeyInit, Mac};
use rustls::crypto::hash::{Context, Hash, HashAlgorithm, Output};
use rustls::crypto::hmac::{Hmac as TlsHmac, Key, Tag};
use sha2::{Digest, Sha256, Sha384};

pub(super) static SHA256: Hasher<Sha256> = Hasher(HashAlgorithm::SHA256, PhantomData);
pub(super) static SHA384: Hasher<Sha384> = Hasher(HashAlgorithm::SHA384, PhantomData);
pub(super) static HMAC_SHA256: Keyed<Hmac<Sha256>> = Keyed(PhantomData);
pub(super) static HMAC_SHA384: Keyed<Hmac<Sha384>> = Keyed(PhantomData);

pub(super) struct Hasher<D>(HashAlgorithm, PhantomData<fn() -> D>);

impl<D: Digest + Clone + Send + Sync + 'static> Hash for Hasher<D> {
    fn start(&self) -> Box<dyn Context> {
        Box::new(Running(D::new()))
    }

    fn hash(&self, data: &[u8]) -> Output {
        Output::new(&D::digest(data))
    }

    fn output_len(&self) -> usize {
        <D as Digest>::output_size()
    }

    fn algorithm(&self) -> HashAlgorithm {
        self.0
    }
}

struct Running<D>(D);

impl<D: Digest + Clone + Send + Sync + 'static> Context for Running<D> {
    fn fork_finish(&self) -> Output {
        Output::new(&self.0.clone().finalize())
    }

    fn fork(&self) -> Box<dyn Context> {
        Box::new(Self(self.0.clone()))
    }

    fn finish(self: Box<Self>) -> Output {
        Output::new(&self.0.finalize())
    }

    fn update(&mut self, data: &[u8]) {
        self.0.update(data);
    }
}

pub(super) struct Keyed<M>(PhantomData<fn() -> M>);

impl<M> TlsHmac for Keyed<M>
where
    M: Mac + KeyInit + Clone + Send + Sync + 'static,
{
    #[expect(clippy::expect_used, reason = "HMAC takes keys of any length")]
    fn with_key(&self, key: &[u8]) -> Box<dyn Key> {
        let keyed = <M as KeyInit>::new_from_slice(key).expect("a key of any length");
        Box::new(WithKey(keyed))
    }

    fn hash_output_len(&self) -> usize {
        M::output_size()
    }
}

struct WithKey<M>(M);

impl<M: Mac + Clone + Send + Sync> Key for WithKey<M> {
    fn sign_concat(&self, first: &[u8], middle: &[&[u8]], last: &[u8]) -> Tag {
        let mut mac = self.0.clone();
        mac.update(first);
        for part in middle {
            mac.update(part);
        }
        mac.update(last);
        Tag::new(&mac.finalize().into_bytes())
    }

    fn tag_len(&self) -> usize {
        M::output_size()
    }
}
