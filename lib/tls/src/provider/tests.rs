//! Wycheproof test vectors: inputs that each algorithm must accept or reject.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

use aes_gcm::aead::generic_array::GenericArray;
use aes_gcm::aead::{AeadInPlace, KeyInit};
use aes_gcm::{Aes128Gcm, Aes256Gcm};
use chacha20poly1305::ChaCha20Poly1305;
use rustls::crypto::KeyProvider;
use rustls::pki_types::{
    AlgorithmIdentifier, PrivateKeyDer, SignatureVerificationAlgorithm, alg_id,
};
use wycheproof::{TestResult, aead, ecdh, ecdsa, eddsa, rsa_pkcs1_verify, rsa_pss_verify, xdh};
use x25519_dalek::StaticSecret;

use super::exchange::Secret;
use super::{sign, verify};

/// Finds the verifier for a key type and a signature type.
fn check(key: AlgorithmIdentifier, signature: AlgorithmIdentifier) -> Check {
    let mut all = verify::ALGORITHMS.all.iter();
    let found = all.find(|algorithm| {
        algorithm.public_key_alg_id() == key && algorithm.signature_alg_id() == signature
    });
    Check {
        algorithm: *found.expect("an algorithm"),
        seen: 0,
    }
}

struct Check {
    algorithm: &'static dyn SignatureVerificationAlgorithm,
    seen: usize,
}

impl Check {
    fn holds(
        &mut self,
        key: &[u8],
        message: &[u8],
        signature: &[u8],
        expected: TestResult,
        case: &str,
    ) {
        let verified = self.algorithm.verify_signature(key, message, signature);
        match expected {
            TestResult::Valid => assert!(verified.is_ok(), "refused: {case}"),
            TestResult::Invalid => assert!(verified.is_err(), "accepted: {case}"),
            TestResult::Acceptable => {}
        }
        self.seen += 1;
    }
}

#[test]
fn signatures_of_ecdsa() {
    use ecdsa::TestName;
    for (name, key, signature) in [
        (
            TestName::EcdsaSecp256r1Sha256,
            alg_id::ECDSA_P256,
            alg_id::ECDSA_SHA256,
        ),
        (
            TestName::EcdsaSecp256r1Sha512,
            alg_id::ECDSA_P256,
            alg_id::ECDSA_SHA512,
        ),
        (
            TestName::EcdsaSecp384r1Sha256,
            alg_id::ECDSA_P384,
            alg_id::ECDSA_SHA256,
        ),
        (
            TestName::EcdsaSecp384r1Sha384,
            alg_id::ECDSA_P384,
            alg_id::ECDSA_SHA384,
        ),
        (
            TestName::EcdsaSecp384r1Sha512,
            alg_id::ECDSA_P384,
            alg_id::ECDSA_SHA512,
        ),
    ] {
        let mut check = check(key, signature);
        for group in ecdsa::TestSet::load(name).unwrap().test_groups {
            for test in group.tests {
                let case = format!("{name:?} {}: {}", test.tc_id, test.comment);
                check.holds(&group.key.key, &test.msg, &test.sig, test.result, &case);
            }
        }
        assert!(check.seen > 300, "{}", check.seen);
    }
}

#[test]
fn signatures_of_ed25519() {
    let mut check = check(alg_id::ED25519, alg_id::ED25519);
    let set = eddsa::TestSet::load(eddsa::TestName::Ed25519).unwrap();
    for group in set.test_groups {
        for test in group.tests {
            let case = format!("{}: {}", test.tc_id, test.comment);
            check.holds(&group.key.pk, &test.msg, &test.sig, test.result, &case);
        }
    }
    assert!(check.seen > 100, "{}", check.seen);
}

#[test]
fn signatures_of_rsa() {
    use rsa_pkcs1_verify::TestName;
    for (names, signature) in [
        (
            [
                TestName::Rsa2048Sha256,
                TestName::Rsa4096Sha256,
                TestName::Rsa8192Sha256,
            ],
            alg_id::RSA_PKCS1_SHA256,
        ),
        (
            [
                TestName::Rsa2048Sha384,
                TestName::Rsa4096Sha384,
                TestName::Rsa8192Sha384,
            ],
            alg_id::RSA_PKCS1_SHA384,
        ),
        (
            [
                TestName::Rsa2048Sha512,
                TestName::Rsa4096Sha512,
                TestName::Rsa8192Sha512,
            ],
            alg_id::RSA_PKCS1_SHA512,
        ),
    ] {
        let mut check = check(alg_id::RSA_ENCRYPTION, signature);
        for name in names {
            for group in rsa_pkcs1_verify::TestSet::load(name).unwrap().test_groups {
                for test in group.tests {
                    let case = format!("{name:?} {}: {}", test.tc_id, test.comment);
                    check.holds(&group.asn_key, &test.msg, &test.sig, test.result, &case);
                }
            }
        }
        assert!(check.seen > 700, "{}", check.seen);
    }
}

#[test]
fn signatures_of_rsa_pss() {
    use rsa_pss_verify::TestName;
    for (name, signature) in [
        (
            TestName::RsaPss2048Sha256Mgf1SaltLen32,
            alg_id::RSA_PSS_SHA256,
        ),
        (
            TestName::RsaPss4096Sha256Mgf1SaltLen32,
            alg_id::RSA_PSS_SHA256,
        ),
        (
            TestName::RsaPss2048Sha384Mgf1SaltLen48,
            alg_id::RSA_PSS_SHA384,
        ),
        (
            TestName::RsaPss4096Sha384Mgf1SaltLen48,
            alg_id::RSA_PSS_SHA384,
        ),
        (
            TestName::RsaPss4096Sha512Mgf1SaltLen64,
            alg_id::RSA_PSS_SHA512,
        ),
    ] {
        let mut check = check(alg_id::RSA_ENCRYPTION, signature);
        for group in rsa_pss_verify::TestSet::load(name).unwrap().test_groups {
            for test in group.tests {
                let case = format!("{name:?} {}: {}", test.tc_id, test.comment);
                check.holds(&group.asn_key, &test.msg, &test.sig, test.result, &case);
            }
        }
        assert!(check.seen > 50, "{}", check.seen);
    }
}

/// An all-zero shared secret is rejected, however the peer's key is encoded.
#[test]
fn exchange_on_x25519() {
    let set = xdh::TestSet::load(xdh::TestName::X25519).unwrap();
    let mut seen = 0;
    for test in set.test_groups.into_iter().flat_map(|group| group.tests) {
        let secret: [u8; 32] = test.private_key[..].try_into().unwrap();
        let shared = StaticSecret::from(secret).agree(&test.public_key);
        let expected = test.shared_secret.iter().any(|byte| *byte != 0);
        assert_eq!(
            shared.is_some(),
            expected,
            "{}: {}",
            test.tc_id,
            test.comment
        );
        if let Some(shared) = shared {
            assert_eq!(
                shared.secret_bytes(),
                &test.shared_secret[..],
                "{}",
                test.tc_id
            );
        }
        seen += 1;
    }
    assert!(seen > 500, "{seen}");
}

#[test]
fn exchange_on_p256() {
    let set = ecdh::TestSet::load(ecdh::TestName::EcdhSecp256r1Ecpoint).unwrap();
    let mut seen = 0;
    for test in set.test_groups.into_iter().flat_map(|group| group.tests) {
        let digits = test.private_key.iter().skip_while(|byte| **byte == 0);
        let digits: Vec<u8> = digits.copied().collect();
        let mut secret = [0; 32];
        secret[32 - digits.len()..].copy_from_slice(&digits);
        let shared = p256::SecretKey::from_slice(&secret)
            .unwrap()
            .agree(&test.public_key);
        // TLS 1.3 does not allow compressed points.
        let expected = test.result == TestResult::Valid && test.public_key.first() == Some(&4);
        assert_eq!(
            shared.is_some(),
            expected,
            "{}: {}",
            test.tc_id,
            test.comment
        );
        if let Some(shared) = shared {
            assert_eq!(
                shared.secret_bytes(),
                &test.shared_secret[..],
                "{}",
                test.tc_id
            );
        }
        seen += 1;
    }
    assert!(seen > 200, "{seen}");
}

fn ciphers_agree<A: AeadInPlace + KeyInit>(name: aead::TestName) {
    let mut seen = 0;
    for group in aead::TestSet::load(name).unwrap().test_groups {
        // TLS uses only 96-bit nonces and 128-bit tags.
        if group.key_size != A::key_size() * 8 || group.nonce_size != 96 || group.tag_size != 128 {
            continue;
        }
        for test in group.tests {
            let cipher = A::new(GenericArray::from_slice(&test.key));
            let nonce = GenericArray::from_slice(&test.nonce);
            let tag = GenericArray::from_slice(&test.tag);
            let mut text = test.ct.to_vec();
            let opened = cipher.decrypt_in_place_detached(nonce, &test.aad, &mut text, tag);
            let valid = test.result == TestResult::Valid;
            assert_eq!(opened.is_ok(), valid, "{}: {}", test.tc_id, test.comment);
            if valid {
                assert_eq!(text, test.pt[..], "{}", test.tc_id);
                let sealed = cipher.encrypt_in_place_detached(nonce, &test.aad, &mut text);
                assert_eq!(sealed.unwrap()[..], test.tag[..], "{}", test.tc_id);
                assert_eq!(text, test.ct[..], "{}", test.tc_id);
            }
            seen += 1;
        }
    }
    assert!(seen > 50, "{seen}");
}

#[test]
fn ciphers() {
    ciphers_agree::<Aes128Gcm>(aead::TestName::AesGcm);
    ciphers_agree::<Aes256Gcm>(aead::TestName::AesGcm);
    ciphers_agree::<ChaCha20Poly1305>(aead::TestName::ChaCha20Poly1305);
}

/// A malformed key causes an error, not a panic.
#[test]
fn private_keys_that_are_none() {
    for der in [&b""[..], b"\x30", b"\x30\x03\x02\x01\x00", &[0x30; 64]] {
        for key in [
            PrivateKeyDer::Pkcs8(der.to_vec().into()),
            PrivateKeyDer::Pkcs1(der.to_vec().into()),
            PrivateKeyDer::Sec1(der.to_vec().into()),
        ] {
            assert!(sign::Keys.load_private_key(key).is_err());
        }
    }
}
