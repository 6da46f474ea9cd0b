//! Signature verification for certificates and handshakes.

use rsa::pkcs1::RsaPublicKeyRef;
use rsa::pkcs1::der::Decode;
use rsa::signature::hazmat::PrehashVerifier;
use rsa::{BoxedUint, PublicKey as RsaPublicKey};
use rustls::SignatureScheme;
use rustls::crypto::WebPkiSupportedAlgorithms;
use rustls::pki_types::{
    AlgorithmIdentifier, InvalidSignature, SignatureVerificationAlgorithm, alg_id,
};
use sha2::{Digest, Sha256, Sha384, Sha512};

/// The accepted RSA key sizes, in bits.
const RSA_BITS: std::ops::RangeInclusive<usize> = 2048..=8192;

/// Verifies a signature. The arguments are the key, the message and the signature.
type Check = fn(&[u8], &[u8], &[u8]) -> Option<()>;

#[derive(Debug)]
struct Algorithm {
    key: AlgorithmIdentifier,
    signature: AlgorithmIdentifier,
    check: Check,
}

impl SignatureVerificationAlgorithm for Algorithm {
    fn verify_signature(
        &self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
    ) -> Result<(), InvalidSignature> {
        (self.check)(key, message, signature).ok_or(InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.key
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.signature
    }
}

const fn algorithm(
    key: AlgorithmIdentifier,
    signature: AlgorithmIdentifier,
    check: Check,
) -> Algorithm {
    Algorithm {
        key,
        signature,
        check,
    }
}

static P256_SHA256: Algorithm = algorithm(alg_id::ECDSA_P256, alg_id::ECDSA_SHA256, p256::<Sha256>);
static P256_SHA384: Algorithm = algorithm(alg_id::ECDSA_P256, alg_id::ECDSA_SHA384, p256::<Sha384>);
static P256_SHA512: Algorithm = algorithm(alg_id::ECDSA_P256, alg_id::ECDSA_SHA512, p256::<Sha512>);
static P384_SHA256: Algorithm = algorithm(alg_id::ECDSA_P384, alg_id::ECDSA_SHA256, p384::<Sha256>);
static P384_SHA384: Algorithm = algorithm(alg_id::ECDSA_P384, alg_id::ECDSA_SHA384, p384::<Sha384>);
static P384_SHA512: Algorithm = algorithm(alg_id::ECDSA_P384, alg_id::ECDSA_SHA512, p384::<Sha512>);
static ED25519: Algorithm = algorithm(alg_id::ED25519, alg_id::ED25519, ed25519);
static PKCS1_SHA256: Algorithm = algorithm(
    alg_id::RSA_ENCRYPTION,
    alg_id::RSA_PKCS1_SHA256,
    |key, message, signature| rsa(key)?.pkcs1v15_verify::<Sha256>(message, signature).ok(),
);
static PKCS1_SHA384: Algorithm = algorithm(
    alg_id::RSA_ENCRYPTION,
    alg_id::RSA_PKCS1_SHA384,
    |key, message, signature| rsa(key)?.pkcs1v15_verify::<Sha384>(message, signature).ok(),
);
static PKCS1_SHA512: Algorithm = algorithm(
    alg_id::RSA_ENCRYPTION,
    alg_id::RSA_PKCS1_SHA512,
    |key, message, signature| rsa(key)?.pkcs1v15_verify::<Sha512>(message, signature).ok(),
);
static PSS_SHA256: Algorithm = algorithm(
    alg_id::RSA_ENCRYPTION,
    alg_id::RSA_PSS_SHA256,
    |key, message, signature| rsa(key)?.pss_verify::<Sha256>(message, signature).ok(),
);
static PSS_SHA384: Algorithm = algorithm(
    alg_id::RSA_ENCRYPTION,
    alg_id::RSA_PSS_SHA384,
    |key, message, signature| rsa(key)?.pss_verify::<Sha384>(message, signature).ok(),
);
static PSS_SHA512: Algorithm = algorithm(
    alg_id::RSA_ENCRYPTION,
    alg_id::RSA_PSS_SHA512,
    |key, message, signature| rsa(key)?.pss_verify::<Sha512>(message, signature).ok(),
);

pub(super) static ALGORITHMS: WebPkiSupportedAlgorithms = WebPkiSupportedAlgorithms {
    all: &[
        &P256_SHA256,
        &P256_SHA384,
        &P256_SHA512,
        &P384_SHA256,
        &P384_SHA384,
        &P384_SHA512,
        &ED25519,
        &PKCS1_SHA256,
        &PKCS1_SHA384,
        &PKCS1_SHA512,
        &PSS_SHA256,
        &PSS_SHA384,
        &PSS_SHA512,
    ],
    // A TLS 1.3 handshake uses the first algorithm of each scheme.
    mapping: &[
        (SignatureScheme::ECDSA_NISTP256_SHA256, &[&P256_SHA256]),
        (SignatureScheme::ECDSA_NISTP384_SHA384, &[&P384_SHA384]),
        (SignatureScheme::ED25519, &[&ED25519]),
        (SignatureScheme::RSA_PSS_SHA256, &[&PSS_SHA256]),
        (SignatureScheme::RSA_PSS_SHA384, &[&PSS_SHA384]),
        (SignatureScheme::RSA_PSS_SHA512, &[&PSS_SHA512]),
        // These schemes appear in certificates, but not in handshakes.
        (SignatureScheme::RSA_PKCS1_SHA256, &[&PKCS1_SHA256]),
        (SignatureScheme::RSA_PKCS1_SHA384, &[&PKCS1_SHA384]),
        (SignatureScheme::RSA_PKCS1_SHA512, &[&PKCS1_SHA512]),
    ],
};

fn p256<D: Digest>(key: &[u8], message: &[u8], signature: &[u8]) -> Option<()> {
    let key = p256::ecdsa::VerifyingKey::from_sec1_bytes(key).ok()?;
    let signature = p256::ecdsa::Signature::from_der(signature).ok()?;
    key.verify_prehash(&D::digest(message), &signature).ok()
}

fn p384<D: Digest>(key: &[u8], message: &[u8], signature: &[u8]) -> Option<()> {
    let key = p384::ecdsa::VerifyingKey::from_sec1_bytes(key).ok()?;
    let signature = p384::ecdsa::Signature::from_der(signature).ok()?;
    key.verify_prehash(&D::digest(message), &signature).ok()
}

fn ed25519(key: &[u8], message: &[u8], signature: &[u8]) -> Option<()> {
    let key = ed25519_dalek::VerifyingKey::from_bytes(key.try_into().ok()?).ok()?;
    let signature = ed25519_dalek::Signature::from_slice(signature).ok()?;
    key.verify_strict(message, &signature).ok()
}

fn rsa(key: &[u8]) -> Option<RsaPublicKey> {
    let key = RsaPublicKeyRef::from_der(key).ok()?;
    let modulus = BoxedUint::from_be_slice_vartime(key.modulus.as_bytes());
    let exponent = BoxedUint::from_be_slice_vartime(key.public_exponent.as_bytes());
    RsaPublicKey::new_with_size_limits(modulus, exponent, RSA_BITS).ok()
}
