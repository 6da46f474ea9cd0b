//! Password hashing with Argon2id, in the standard PHC string format (`$argon2id$v=19$…`).
//!
//! A hash takes tens of milliseconds and 19 MiB. Compute it on a thread that may block, and limit the concurrency.

use std::ops::RangeInclusive;

use argon2::password_hash::phc::PasswordHash;
use argon2::password_hash::{PasswordHasher, PasswordVerifier};
use argon2::{Algorithm, Argon2, Params};

/// The maximum password length. Longer passwords are rejected without being hashed.
pub const MAX_BYTES: usize = 4096;
/// A hash that matches no known password, and takes as long to verify as a new hash.
const DUMMY_HASH: &str = "$argon2id$v=19$m=19456,t=2,p=1$AAAAAAAAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";
/// The maximum cost of a stored hash: memory in KiB, and passes over that memory.
const MAX_MEMORY_KIB: u32 = 256 << 10;
const MAX_PASSES: u32 = 16;
/// The allowed memory of a new hash, in KiB: from the OWASP minimum to above the usual library defaults.
const NEW_MEMORY_KIB: RangeInclusive<u32> = 7 << 10..=128 << 10;
/// The allowed product of memory in KiB and passes of a new hash: from the OWASP minimum to about a second of work.
const NEW_WORK_KIB: RangeInclusive<u64> = 35 << 10..=1024 << 10;

/// An error in hashing a password.
#[derive(Debug, Clone, thiserror::Error)]
pub enum Error {
    /// The password is empty.
    #[error("a password cannot be empty")]
    Empty,
    /// The password is longer than [`MAX_BYTES`].
    #[error("a password cannot be longer than {MAX_BYTES} bytes")]
    TooLong,
    /// Random number generation or memory allocation failed.
    #[error("the password cannot be hashed: {0}")]
    Failed(String),
}

/// Hashes a password with a random salt.
///
/// # Errors
/// Returns [`Error::Empty`] or [`Error::TooLong`] for an invalid password, and [`Error::Failed`] if hashing fails.
pub fn hash(password: &str) -> Result<String, Error> {
    if password.is_empty() {
        return Err(Error::Empty);
    }
    if password.len() > MAX_BYTES {
        return Err(Error::TooLong);
    }
    let mut salt = [0; 16];
    getrandom::fill(&mut salt).map_err(|error| Error::Failed(error.to_string()))?;
    let hash = Argon2::default().hash_password_with_salt(password.as_bytes(), &salt);
    let hash: PasswordHash = hash.map_err(|error| Error::Failed(error.to_string()))?;
    Ok(hash.to_string())
}

/// Returns whether `text` is a hash that [`matches()`] can verify.
#[must_use]
pub fn is_hash(text: &str) -> bool {
    read(text).is_some()
}

/// The reason why a hash cannot be set as a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum HashError {
    /// The string is not an Argon2 hash.
    #[error(
        "the password hash is not an Argon2 hash of the form $argon2id$v=19$m=…,t=…,p=…$salt$hash"
    )]
    Malformed,
    /// The cost is too low to resist cracking.
    #[error(
        "the password hash is too weak: m must be at least 7168 and m times t at least 35840, such as m=19456,t=2"
    )]
    Weak,
    /// Verification would take too much memory or time.
    #[error(
        "the password hash is too expensive: m must be at most 131072, t at most 16 and m times t at most 1048576"
    )]
    Expensive,
}

/// Validates a hash that a user supplies. The bounds are tighter than those of [`is_hash`], which apply to stored
/// hashes.
///
/// # Errors
/// Returns a [`HashError`] if the hash is malformed or its cost is out of bounds.
pub fn check_new_hash(text: &str) -> Result<(), HashError> {
    let (_, params) = parse(text).ok_or(HashError::Malformed)?;
    let (memory, passes) = (params.m_cost(), params.t_cost());
    let work = u64::from(memory) * u64::from(passes);
    if memory > *NEW_MEMORY_KIB.end() || passes > MAX_PASSES || work > *NEW_WORK_KIB.end() {
        return Err(HashError::Expensive);
    }
    if memory < *NEW_MEMORY_KIB.start() || work < *NEW_WORK_KIB.start() {
        return Err(HashError::Weak);
    }
    Ok(())
}

/// Returns the memory that [`matches()`] needs for this hash.
#[must_use]
pub fn memory_bytes(hash: Option<&str>) -> u64 {
    let params = hash.filter(|hash| is_hash(hash)).and_then(parse);
    u64::from(params.map_or(Params::DEFAULT_M_COST, |(_, params)| params.m_cost())) << 10
}

fn parse(text: &str) -> Option<(PasswordHash, Params)> {
    let hash = PasswordHash::new(text).ok()?;
    let params = Params::try_from(&hash).ok()?;
    let is_known = Algorithm::new(hash.algorithm.as_str()).is_ok() && hash.hash.is_some();
    is_known.then_some((hash, params))
}

fn read(text: &str) -> Option<PasswordHash> {
    let (hash, params) = parse(text)?;
    let is_cheap = params.m_cost() <= MAX_MEMORY_KIB && params.t_cost() <= MAX_PASSES;
    is_cheap.then_some(hash)
}

/// Returns whether the password matches the hash. Without a valid hash, it takes the usual time and returns `false`.
#[must_use]
pub fn matches(hash: Option<&str>, password: &str) -> bool {
    if password.len() > MAX_BYTES {
        return false;
    }
    let known = hash.and_then(read);
    let is_known = known.is_some();
    let Some(hash) = known.or_else(|| read(DUMMY_HASH)) else {
        return false;
    };
    let verified = Argon2::default().verify_password(password.as_bytes(), &hash);
    verified.is_ok() && is_known
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Hashes from other programs are accepted. This one is from the reference implementation:
    /// `echo -n password | argon2 somesalt -id -t 2 -m 16 -p 1`.
    #[test]
    fn reference_hash_is_verified() {
        let reference = "$argon2id$v=19$m=65536,t=2,p=1$c29tZXNhbHQ$CTFhFdXPJO1aFaMaO6Mm5c8y7cJHAph8ArZWb2GRPPc";
        assert!(is_hash(reference));
        assert!(matches(Some(reference), "password"));
        assert!(!matches(Some(reference), "Password"));
    }

    /// A hash verifies its password, does not contain it, and differs on each call.
    #[test]
    fn hashes_are_salted() {
        let (one, other) = (hash("geheim").unwrap(), hash("geheim").unwrap());
        assert_ne!(one, other);
        assert!(!one.contains("geheim") && one.starts_with("$argon2id$v=19$m=19456,t=2,p=1$"));
        assert!(matches(Some(&one), "geheim") && matches(Some(&other), "geheim"));
        assert!(!matches(Some(&one), "") && !matches(Some(&one), "geheim "));
    }

    /// No password matches a missing or malformed hash, or a hash that would exhaust the node's memory.
    #[test]
    fn missing_or_invalid_hash_matches_nothing() {
        assert!(!matches(None, "") && !matches(None, "geheim"));
        let new = read(&hash("geheim").unwrap()).unwrap();
        let dummy = read(DUMMY_HASH).unwrap();
        assert_eq!(dummy.params, new.params, "it would take another time");
        let greedy = "$argon2id$v=19$m=4294967295,t=2,p=1$c29tZXNhbHQ$CTFhFdXPJO1aFaMaO6Mm5c8y7cJHAph8ArZWb2GRPPc";
        for wrong in [
            "",
            "geheim",
            "$argon2id$",
            "$scrypt$ln=1$c29tZXNhbHQ$CTFhFdXPJO1aFaMaO6Mm5c8",
            greedy,
        ] {
            assert!(!is_hash(wrong), "{wrong}");
            assert!(!matches(Some(wrong), wrong), "{wrong}");
        }
        assert!(hash("").is_err() && hash(&"x".repeat(MAX_BYTES + 1)).is_err());
    }

    /// The usual parameters are accepted. Hashes outside the bounds for new ones remain valid where they are stored.
    #[test]
    fn new_hashes_have_a_bounded_cost() {
        for (params, expected) in [
            ("m=7168,t=5,p=1", Ok(())),
            ("m=47104,t=1,p=1", Ok(())),
            ("m=65536,t=3,p=4", Ok(())),
            ("m=131072,t=8,p=8", Ok(())),
            ("m=8,t=1,p=1", Err(HashError::Weak)),
            ("m=4096,t=16,p=1", Err(HashError::Weak)),
            ("m=19456,t=1,p=1", Err(HashError::Weak)),
            ("m=131072,t=9,p=1", Err(HashError::Expensive)),
            ("m=262144,t=1,p=1", Err(HashError::Expensive)),
        ] {
            let hash = DUMMY_HASH.replace("m=19456,t=2,p=1", params);
            assert_eq!(check_new_hash(&hash), expected, "{params}");
            assert!(is_hash(&hash), "{params}");
        }
        assert_eq!(check_new_hash(&hash("geheim").unwrap()), Ok(()));
        assert_eq!(check_new_hash("geheim"), Err(HashError::Malformed));
    }
}
