//! Tokens that are signed: JWTs with Ed25519, as libSQL has them.
//!
//! The cluster knows public keys alone. Whoever has a private one issues tokens, without asking the cluster, and a token says itself
//! what its bearer may do and until when:
//!
//! | claim | |
//! |---|---|
//! | `exp`, `nbf` | when it ends and begins to hold, in seconds since 1970 |
//! | `aud` | the audience, or a list of them: one has to be among those that the node accepts |
//! | `a` | `ro`, `roa` or `rw`: what may be done, if `p` does not say more; `rw` without it |
//! | `id` | the one database that it is for |
//! | `p` | `{"ro": {"ns": ["a"]}, "rw": {"ns": ["b"]}}`: which databases may be read, and which changed |
//!
//! libSQL's `roa` and `rwa` grant what `ro` and `rw` do, and the right to ATTACH, which has no use here.
//!
//! All are optional. Without any, everything may be read and changed. No such token administers anything.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ed25519_dalek::VerifyingKey;
use ed25519_dalek::pkcs8::DecodePublicKey;
use jsonwebtoken::crypto::{CryptoProvider, rust_crypto};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use serde::Deserialize;

use crate::rights::{Grants, Level};
use crate::schema::EVERY;

/// By how many seconds clocks may differ.
const LEEWAY: u64 = 60;
/// Longer ones are not looked at.
const MAX_BYTES: usize = 16 << 10;

/// A public key whose owner issues tokens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Key(VerifyingKey);

/// Why a text is no public key.
#[derive(Debug, Clone, thiserror::Error)]
pub enum KeyError {
    /// It is the private one, which belongs to who issues tokens.
    #[error("this is a private key: the cluster needs the public one (openssl pkey -pubout)")]
    Private,
    /// It is something else.
    #[error("this is no Ed25519 public key: neither PEM nor 32 bytes in URL-safe base64")]
    Other,
}

impl Key {
    /// Reads a key as users have it: PEM, or its 32 bytes in URL-safe base64.
    ///
    /// # Errors
    /// If it is none.
    pub fn read(text: &str) -> Result<Self, KeyError> {
        let text = text.trim();
        if text.contains("PRIVATE KEY-----") {
            return Err(KeyError::Private);
        }
        let key = match text.strip_prefix("-----BEGIN PUBLIC KEY-----") {
            Some(rest) => {
                let content = rest.strip_suffix("-----END PUBLIC KEY-----");
                let content = content.ok_or(KeyError::Other)?;
                let content: String = content.split_ascii_whitespace().collect();
                let der = STANDARD.decode(content).map_err(|_| KeyError::Other)?;
                VerifyingKey::from_public_key_der(&der).ok()
            }
            None => {
                let bytes = URL_SAFE_NO_PAD.decode(text.trim_end_matches('='));
                bytes
                    .ok()
                    .and_then(|bytes| Self::of(&bytes))
                    .map(|key| key.0)
            }
        };
        // With a weak key, signatures prove nothing.
        let key = key.filter(|key| !key.is_weak());
        key.map(Self).ok_or(KeyError::Other)
    }

    /// The key with these bytes, as they are stored.
    #[must_use]
    pub fn of(bytes: &[u8]) -> Option<Self> {
        let key = VerifyingKey::from_bytes(bytes.try_into().ok()?).ok()?;
        (!key.is_weak()).then_some(Self(key))
    }

    /// What is to be stored.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8; 32] {
        self.0.as_bytes()
    }
}

/// Who has a signed token, and what it says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bearer {
    /// Who has signed it.
    pub(crate) key: Key,
    pub(crate) grants: Grants,
    until: Option<u64>,
}

impl Bearer {
    /// The first second at which the token no longer [holds](Self::is_valid_at).
    pub(crate) fn expiry(&self) -> Option<u64> {
        Some(self.until?.saturating_add(LEEWAY + 1))
    }

    /// Whether the token still holds.
    pub(crate) fn is_valid_at(&self, now: u64) -> bool {
        let until = self.until;
        until.is_none_or(|until| now <= until.saturating_add(LEEWAY))
    }
}

/// Why a token proves nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidToken {
    /// It is no JWT that is signed with Ed25519.
    #[error("it is no token that this cluster knows")]
    Unknown,
    /// Nobody has signed it whose key the cluster knows.
    #[error("it is signed with none of the cluster's keys")]
    Unsigned,
    /// It does not hold any more.
    #[error("it has expired")]
    Expired,
    /// It does not hold yet.
    #[error("it does not hold yet")]
    Early,
}

/// Why a token is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// It is not valid.
    #[error(transparent)]
    Invalid(#[from] InvalidToken),
    /// It is valid, but meant for another service.
    #[error("its audience (aud) is not one that --jwt-audience accepts")]
    Audience,
}

#[derive(Deserialize)]
struct Claims {
    exp: Option<f64>,
    nbf: Option<f64>,
    id: Option<String>,
    a: Option<String>,
    p: Option<Permissions>,
}

#[derive(Deserialize)]
struct Permissions {
    ro: Option<Names>,
    rw: Option<Names>,
    roa: Option<Names>,
    rwa: Option<Names>,
}

#[derive(Deserialize)]
struct Names {
    ns: Option<Vec<String>>,
}

/// Checks a signed token, at a moment in seconds since 1970.
///
/// # Errors
/// What is wrong with it.
pub(crate) fn check(
    token: &str,
    keys: &[Key],
    audiences: &[String],
    now: u64,
) -> Result<Bearer, TokenError> {
    if token.len() > MAX_BYTES {
        return Err(InvalidToken::Unknown.into());
    }
    let (key, claims) = decode(token, keys, audiences)?;
    let bearer = Bearer {
        key: key.clone(),
        until: claims.exp.map(seconds),
        grants: grants(&claims),
    };
    if !bearer.is_valid_at(now) {
        return Err(InvalidToken::Expired.into());
    }
    if claims.nbf.map_or(0, seconds) > now.saturating_add(LEEWAY) {
        return Err(InvalidToken::Early.into());
    }
    Ok(bearer)
}

/// Checks the header (`alg`, `crit`), the signature and the audience. Returns the key that has signed the token, and its claims.
fn decode<'k>(
    token: &str,
    keys: &'k [Key],
    audiences: &[String],
) -> Result<(&'k Key, Claims), TokenError> {
    // If an embedding application enables a second backend and selects none, the library panics instead of choosing.
    if CryptoProvider::try_get_default().is_none() {
        // An error means that another thread has just selected one.
        let _ = rust_crypto::DEFAULT_PROVIDER.install_default();
    }
    let mut validation = Validation::new(Algorithm::EdDSA);
    validation.required_spec_claims.clear();
    // The library would read the system's clock. `exp` and `nbf` are checked against the caller's time instead.
    validation.validate_exp = false;
    validation.set_audience(audiences);
    jsonwebtoken::decode_header(token).map_err(|_| InvalidToken::Unknown)?;
    for key in keys {
        let decoding_key = DecodingKey::from_ed_der(key.as_bytes());
        match jsonwebtoken::decode(token, &decoding_key, &validation) {
            Ok(decoded) => return Ok((key, decoded.claims)),
            Err(error) => match error.kind() {
                ErrorKind::InvalidSignature => {}
                ErrorKind::InvalidAudience => return Err(TokenError::Audience),
                _ => return Err(InvalidToken::Unknown.into()),
            },
        }
    }
    Err(InvalidToken::Unsigned.into())
}

/// Programs write times with fractions, too.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "what is out of range becomes the nearest"
)]
fn seconds(time: f64) -> u64 {
    time as u64
}

fn grants(claims: &Claims) -> Grants {
    let mut grants = Grants::default();
    if let Some(permissions) = &claims.p {
        let granted = [
            (&permissions.ro, Level::Read),
            (&permissions.roa, Level::Read),
            (&permissions.rw, Level::Write),
            (&permissions.rwa, Level::Write),
        ];
        for (names, level) in granted {
            let names = names.as_ref().and_then(|names| names.ns.as_ref());
            for name in names.into_iter().flatten().filter(|name| *name != EVERY) {
                grants.allow(name, level);
            }
        }
        return grants;
    }
    let level = match claims.a.as_deref() {
        None | Some("rw") => Level::Write,
        Some("ro" | "roa") => Level::Read,
        Some(_) => Level::None,
    };
    match claims.id.as_deref() {
        Some(EVERY) => {}
        id => grants.allow(id.unwrap_or(EVERY), level),
    }
    grants
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use ed25519_dalek::{Signer, SigningKey};

    use super::*;

    // Made by PyJWT 2, with the private key of the bytes 0 to 31.
    const PEM: &str = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAA6EHv/POEL4dcN0Y50vAmWfk1jCbpQ1fHdyGZBJVMbg=\n-----END PUBLIC KEY-----\n";
    const RAW: &str = "A6EHv_POEL4dcN0Y50vAmWfk1jCbpQ1fHdyGZBJVMbg";
    /// `{}`
    const ALL: &str = "eyJhbGciOiJFZERTQSIsInR5cCI6IkpXVCJ9.e30.6uL1SXMq0AOlSA5XUFzhTdr2x6MFFMQY9yY40RDQFdnlgkCS8xcEBFK4DGScyWRHEy_FiYJFUSahaBAL5sEkCg";
    /// `{"exp": 2000000000, "id": "shop", "a": "ro"}`
    const ONE: &str = "eyJhbGciOiJFZERTQSIsInR5cCI6IkpXVCJ9.eyJleHAiOjIwMDAwMDAwMDAsImlkIjoic2hvcCIsImEiOiJybyJ9.6XflmbLxCRB8TwYjBePbj8wANBie8MW9BCfr-WgjrRQqMwwCn4E6MzqCWHiY8eOSM7F8qVNiN1vmGOVVFAkyDg";
    /// `{"iat": 1700000000, "p": {"ro": {"ns": ["a", "b"]}, "rw": {"ns": ["c"]}}}`
    const SEVERAL: &str = "eyJhbGciOiJFZERTQSIsInR5cCI6IkpXVCJ9.eyJpYXQiOjE3MDAwMDAwMDAsInAiOnsicm8iOnsibnMiOlsiYSIsImIiXX0sInJ3Ijp7Im5zIjpbImMiXX19fQ.Gny3YyB3-AL2HLOae-4qOeT3uqeUJG9MnwoyMTQ048X88X6FiVj-4ixwb3U5NN-JzOV2ze9wD6sClbP9gbqCCw";
    /// The same as `ALL` with a secret in place of a key.
    const OTHER_ALGORITHM: &str =
        "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.e30.8cMN1nB2UV7DcGkIOVy6opRjcTf_sRISIKEnG8AQl8k";
    const NOW: u64 = 1_800_000_000;

    fn level(token: &str, database: &str) -> Level {
        let keys = [Key::read(RAW).unwrap()];
        check(token, &keys, &[], NOW).unwrap().grants.on(database)
    }

    /// Both ways to write a key are the same key, and a private one is told from it.
    #[test]
    fn keys() {
        let key = Key::read(PEM).unwrap();
        assert_eq!(key, Key::read(RAW).unwrap());
        assert_eq!(Key::of(key.as_bytes()), Some(key));
        let private = "-----BEGIN PRIVATE KEY-----\nMC4=\n-----END PRIVATE KEY-----";
        assert!(matches!(Key::read(private), Err(KeyError::Private)));
        let weak = "AQ".to_owned() + &"A".repeat(41);
        for wrong in ["", "x", &PEM[..60], &RAW[1..], &weak] {
            assert!(matches!(Key::read(wrong), Err(KeyError::Other)), "{wrong}");
        }
    }

    /// What tokens of other programs say is what their bearers may do.
    #[test]
    fn claims() {
        assert_eq!(level(ALL, "shop"), Level::Write);
        assert_eq!(level(ONE, "shop"), Level::Read);
        assert_eq!(level(ONE, "other"), Level::None);
        let several = ["a", "b", "c", "d"].map(|database| level(SEVERAL, database));
        let expected = [Level::Read, Level::Read, Level::Write, Level::None];
        assert_eq!(several, expected);
    }

    /// Protects: nobody gets in with a token that is changed, old, or signed by somebody else.
    #[test]
    fn refused() {
        let keys = [Key::read(RAW).unwrap()];
        let refused = |token: &str, now| match check(token, &keys, &[], now) {
            Err(TokenError::Invalid(why)) => why,
            other => panic!("{other:?}"),
        };
        assert_eq!(refused(ONE, 2_000_000_061), InvalidToken::Expired);
        assert!(check(ONE, &keys, &[], 2_000_000_060).is_ok());
        assert_eq!(
            check(ALL, &[], &[], NOW),
            Err(InvalidToken::Unsigned.into())
        );
        assert_eq!(refused(OTHER_ALGORITHM, NOW), InvalidToken::Unknown);
        let (header, rest) = SEVERAL.split_once('.').unwrap();
        let signature = rest.split_once('.').unwrap().1;
        assert_eq!(
            refused(&format!("{header}.e30.{signature}"), NOW),
            InvalidToken::Unsigned
        );
        for wrong in ["", "a.b", "..", &ALL[..80], &"x.".repeat(MAX_BYTES)] {
            assert_eq!(refused(wrong, NOW), InvalidToken::Unknown, "{wrong}");
        }
    }

    fn signed(header: &str, claims: &str) -> String {
        let key = SigningKey::from_bytes(&std::array::from_fn(|at| u8::try_from(at).unwrap()));
        let message = [header, claims]
            .map(|part| URL_SAFE_NO_PAD.encode(part))
            .join(".");
        let signature = URL_SAFE_NO_PAD.encode(key.sign(message.as_bytes()).to_bytes());
        format!("{message}.{signature}")
    }

    const HEADER: &str = r#"{"alg":"EdDSA"}"#;

    /// The signing key is not the first one, so that every check also runs after a failed signature.
    fn outcome(header: &str, claims: &str, audiences: &[&str]) -> Result<(), TokenError> {
        let other = Key(SigningKey::from_bytes(&[7; 32]).verifying_key());
        let audiences: Vec<_> = audiences.iter().map(|it| (*it).to_owned()).collect();
        let keys = [other, Key::read(RAW).unwrap()];
        check(&signed(header, claims), &keys, &audiences, NOW).map(drop)
    }

    #[test]
    fn an_audience_has_to_be_accepted() {
        let foreign = Err(TokenError::Audience);
        for (claims, audiences, expected) in [
            (r#"{"aud":"mail"}"#, &[][..], foreign),
            (r#"{"aud":"mail"}"#, &["db"], foreign),
            (r#"{"aud":["mail","DB"]}"#, &["db"], foreign),
            (r#"{"aud":[]}"#, &["db"], foreign),
            (r#"{"aud":7}"#, &["7"], Err(InvalidToken::Unknown.into())),
            (r#"{"aud":"db"}"#, &["other", "db"], Ok(())),
            (r#"{"aud":["mail","db"]}"#, &["db"], Ok(())),
            ("{}", &["db"], Ok(())),
        ] {
            assert_eq!(outcome(HEADER, claims, audiences), expected, "{claims}");
        }
    }

    #[test]
    fn start_times_and_critical_headers_are_checked() {
        assert_eq!(outcome(HEADER, r#"{"nbf":1800000060.5}"#, &[]), Ok(()));
        let early = outcome(HEADER, r#"{"nbf":1800000061}"#, &[]);
        assert_eq!(early, Err(InvalidToken::Early.into()));
        for header in [
            r#"{"alg":"EdDSA","crit":["x"],"x":1}"#,
            r#"{"alg":"EdDSA","crit":[]}"#,
            r#"{"alg":"EdDSA","crit":"x"}"#,
            r#"{"alg":"none"}"#,
        ] {
            let refused = outcome(header, "{}", &[]);
            assert_eq!(refused, Err(InvalidToken::Unknown.into()), "{header}");
        }
    }

    /// Issuers add headers and claims of their own, not always of the registered types.
    #[test]
    fn other_headers_and_claims_are_ignored() {
        let header = r#"{"alg":"EdDSA","typ":"at+jwt","kid":"1","x":{"y":[1]}}"#;
        for claims in [
            r#"{"sub":17,"iss":"me","iat":"today","jti":1}"#,
            r#"{"exp":1.9e9,"nbf":-1,"aud":null,"sub":null,"iss":5}"#,
            r#"{"exp":null,"p":null,"roles":[{"a":1}]}"#,
        ] {
            assert_eq!(outcome(header, claims, &[]), Ok(()), "{claims}");
        }
    }

    #[test]
    fn attach_permissions_include_the_plain_ones() {
        let token = signed(HEADER, r#"{"p":{"roa":{"ns":["a"]},"rwa":{"ns":["b"]}}}"#);
        let levels = ["a", "b", "c"].map(|database| level(&token, database));
        assert_eq!(levels, [Level::Read, Level::Write, Level::None]);
        let token = signed(HEADER, r#"{"id":"a","a":"roa"}"#);
        let levels = ["a", "b"].map(|database| level(&token, database));
        assert_eq!(levels, [Level::Read, Level::None]);
    }
}
