//! JSON Web Tokens (JWTs) signed with Ed25519, compatible with libSQL.
//!
//! The cluster stores only public keys. The holder of a private key issues tokens without contacting the cluster, and
//! each token carries its own permissions and expiry:
//!
//! | claim | meaning |
//! |---|---|
//! | `exp`, `nbf` | the end and the start of validity, in seconds since the Unix epoch |
//! | `aud` | an audience or a list of audiences, one of which the node must accept |
//! | `a` | the access level if `p` is absent: `ro`, `roa` or `rw` (the default) |
//! | `id` | the only database to which the token applies |
//! | `p` | the readable and writable databases: `{"ro": {"ns": ["a"]}, "rw": {"ns": ["b"]}}` |
//!
//! libSQL's `roa` and `rwa` grant the same as `ro` and `rw`, because ATTACH requires only read access here.
//!
//! All claims are optional. Unlike in libSQL, a token without `id` and `p` does not open every database, because its issuer may have
//! left them out by mistake. It has the grants of the user with its key's name. No JWT grants administrative rights.

use jsonwebtoken::crypto::{CryptoProvider, rust_crypto};
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::{Algorithm, DecodingKey, Validation};
use serde::Deserialize;

use crate::bearer::{Bearer, Key, LEEWAY, Scope};
use crate::rights::{Grants, Level};
use crate::schema::EVERY;

/// The maximum token length. Longer tokens are rejected without being parsed.
const MAX_BYTES: usize = 16 << 10;

/// The reason why a token is invalid.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InvalidToken {
    /// The token is not a JWT signed with Ed25519.
    #[error("it is not recognized by this cluster")]
    Unknown,
    /// The signature matches none of the cluster's keys.
    #[error("it is not signed with any of the cluster's keys")]
    Unsigned,
    /// The token has expired.
    #[error("it has expired")]
    Expired,
    /// The token is not valid yet.
    #[error("it is not valid yet")]
    Early,
}

/// The reason why a token is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The token is invalid.
    #[error(transparent)]
    Invalid(#[from] InvalidToken),
    /// The token is valid, but intended for another service.
    #[error("its audience (aud) is not one that --jwt-audience accepts")]
    Audience,
    /// The token is valid, but applies to no database.
    #[error(
        "it names no database; give it the claim id or p, or add a user with the name of its key and the permissions for such tokens"
    )]
    Unscoped,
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

/// Verifies a signed token at `now`, in seconds since the Unix epoch.
///
/// # Errors
/// Returns the reason why the token is rejected.
pub(crate) fn check<'k>(
    token: &str,
    keys: impl IntoIterator<Item = &'k Key>,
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
        scope: scope(&claims),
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
    keys: impl IntoIterator<Item = &'k Key>,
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

/// Converts a time claim, which may have a fractional part.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "what is out of range becomes the nearest"
)]
fn seconds(time: f64) -> u64 {
    time as u64
}

fn scope(claims: &Claims) -> Scope {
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
        return Scope::Named(grants);
    }
    let level = match claims.a.as_deref() {
        None | Some("rw") => Level::Write,
        Some("ro" | "roa") => Level::Read,
        Some(_) => Level::None,
    };
    match claims.id.as_deref() {
        None => return Scope::OfKey(level),
        Some(EVERY) => {}
        Some(id) => grants.allow(id, level),
    }
    Scope::Named(grants)
}

#[cfg(test)]
pub(crate) mod tests {
    #![allow(clippy::unwrap_used)]
    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use ed25519_dalek::{Signer, SigningKey};

    use super::*;
    use crate::KeyError;

    // Generated by PyJWT 2 with the private key that consists of the bytes 0 to 31.
    const PEM: &str = "-----BEGIN PUBLIC KEY-----\nMCowBQYDK2VwAyEAA6EHv/POEL4dcN0Y50vAmWfk1jCbpQ1fHdyGZBJVMbg=\n-----END PUBLIC KEY-----\n";
    pub(crate) const RAW: &str = "A6EHv_POEL4dcN0Y50vAmWfk1jCbpQ1fHdyGZBJVMbg";
    /// `{}`
    pub(crate) const ALL: &str = "eyJhbGciOiJFZERTQSIsInR5cCI6IkpXVCJ9.e30.6uL1SXMq0AOlSA5XUFzhTdr2x6MFFMQY9yY40RDQFdnlgkCS8xcEBFK4DGScyWRHEy_FiYJFUSahaBAL5sEkCg";
    /// `{"exp": 2000000000, "id": "shop", "a": "ro"}`
    pub(crate) const ONE: &str = "eyJhbGciOiJFZERTQSIsInR5cCI6IkpXVCJ9.eyJleHAiOjIwMDAwMDAwMDAsImlkIjoic2hvcCIsImEiOiJybyJ9.6XflmbLxCRB8TwYjBePbj8wANBie8MW9BCfr-WgjrRQqMwwCn4E6MzqCWHiY8eOSM7F8qVNiN1vmGOVVFAkyDg";
    /// `{"iat": 1700000000, "p": {"ro": {"ns": ["a", "b"]}, "rw": {"ns": ["c"]}}}`
    const SEVERAL: &str = "eyJhbGciOiJFZERTQSIsInR5cCI6IkpXVCJ9.eyJpYXQiOjE3MDAwMDAwMDAsInAiOnsicm8iOnsibnMiOlsiYSIsImIiXX0sInJ3Ijp7Im5zIjpbImMiXX19fQ.Gny3YyB3-AL2HLOae-4qOeT3uqeUJG9MnwoyMTQ048X88X6FiVj-4ixwb3U5NN-JzOV2ze9wD6sClbP9gbqCCw";
    /// The claims of `ALL`, signed with a shared secret (HS256).
    const OTHER_ALGORITHM: &str =
        "eyJhbGciOiJIUzI1NiIsInR5cCI6IkpXVCJ9.e30.8cMN1nB2UV7DcGkIOVy6opRjcTf_sRISIKEnG8AQl8k";
    const NOW: u64 = 1_800_000_000;

    fn level(token: &str, database: &str) -> Level {
        let keys = [Key::read(RAW).unwrap()];
        match check(token, &keys, &[], NOW).unwrap().scope {
            Scope::Named(grants) => grants.on(database),
            Scope::OfKey(_) => Level::None,
        }
    }

    /// Both encodings yield the same key, and a private key is recognized as such.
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

    /// The claims in tokens from other libraries determine the permissions.
    #[test]
    fn claims() {
        assert_eq!(level(ALL, "shop"), Level::None);
        assert_eq!(level(ONE, "shop"), Level::Read);
        assert_eq!(level(ONE, "other"), Level::None);
        let several = ["a", "b", "c", "d"].map(|database| level(SEVERAL, database));
        let expected = [Level::Read, Level::Read, Level::Write, Level::None];
        assert_eq!(several, expected);
    }

    /// Modified tokens, expired tokens and tokens from other issuers are rejected.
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
        let other = Key(SigningKey::from_bytes(&[7; 32]).verifying_key().to_bytes());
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
