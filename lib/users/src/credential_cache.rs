//! A cache of recently verified credentials, which avoids verifying them again for each request.

use std::collections::HashMap;
use std::fmt;
use std::time::{Duration, Instant};

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use crate::credentials::Credentials;
use crate::directory::Principal;

/// How long an entry is valid.
const TTL: Duration = Duration::from_secs(300);
/// The maximum number of entries.
const MAX_ENTRIES: usize = 10_000;

/// Recently verified credentials. The cache reveals no passwords: it stores HMACs under a random key of its own.
pub struct CredentialCache {
    key: [u8; 32],
    entries: HashMap<[u8; 32], (Principal, Instant)>,
}

impl fmt::Debug for CredentialCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CredentialCache")
            .field("entries", &self.entries.len())
            .finish_non_exhaustive()
    }
}

impl CredentialCache {
    /// Creates an empty cache.
    ///
    /// # Errors
    /// Returns an error if the system's random number generator fails.
    pub fn new() -> Result<Self, getrandom::Error> {
        let mut key = [0; 32];
        getrandom::fill(&mut key)?;
        Ok(Self {
            key,
            entries: HashMap::new(),
        })
    }

    /// Computes the cache key. The cost grows with the length of the credentials.
    fn digest(&self, credentials: &Credentials) -> Option<[u8; 32]> {
        let (kind, name, secret) = match credentials {
            Credentials::Nobody => return None,
            Credentials::Password { name, password } => (0, &**name, password),
            Credentials::Token(token) => (1, "", token),
        };
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.key).ok()?;
        mac.update(&[kind]);
        mac.update(&(name.len() as u64).to_le_bytes());
        mac.update(name.as_bytes());
        mac.update(secret.as_bytes());
        Some(mac.finalize().into_bytes().into())
    }

    /// Returns the principal for which identical credentials were verified, unless the entry has expired. The caller checks that it
    /// is still [current](crate::Directory::is_current).
    #[must_use]
    pub fn get(&self, credentials: &Credentials, now: Instant) -> Option<&Principal> {
        let (principal, until) = self.entries.get(&self.digest(credentials)?)?;
        (now < *until).then_some(principal)
    }

    /// Records verified credentials.
    pub fn insert(&mut self, credentials: &Credentials, principal: Principal, now: Instant) {
        let Some(digest) = self.digest(credentials) else {
            return;
        };
        if self.entries.len() >= MAX_ENTRIES {
            self.entries.retain(|_, (_, until)| now < *until);
        }
        if self.entries.len() < MAX_ENTRIES {
            self.entries.insert(digest, (principal, now + TTL));
        }
    }

    /// Removes all entries. Call this when credentials may have become invalid.
    pub fn clear(&mut self) {
        self.entries.clear();
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn credentials(name: &str, password: &str) -> Credentials {
        Credentials::Password {
            name: name.into(),
            password: password.into(),
        }
    }

    /// An entry matches only identical credentials, and only until it expires or the cache is cleared.
    #[test]
    fn only_identical_credentials_match() {
        let mut cache = CredentialCache::new().unwrap();
        let (now, bob) = (Instant::now(), Principal::Token([1; 32]));
        cache.insert(&credentials("bob", "secret"), bob.clone(), now);
        assert_eq!(cache.get(&credentials("bob", "secret"), now), Some(&bob));
        let others = [
            credentials("bo", "bsecret"),
            credentials("bob", "secre"),
            credentials("", "bobsecret"),
            Credentials::Token("bobsecret".into()),
            Credentials::Nobody,
        ];
        for other in others {
            assert_eq!(cache.get(&other, now), None, "{other:?}");
        }
        assert_eq!(cache.get(&credentials("bob", "secret"), now + TTL), None);
        cache.clear();
        assert_eq!(cache.get(&credentials("bob", "secret"), now), None);
    }

    /// Memory is bounded, and a full cache keeps its valid entries.
    #[test]
    fn bounded() {
        let mut cache = CredentialCache::new().unwrap();
        let now = Instant::now();
        for number in 0..MAX_ENTRIES + 10 {
            let token = Credentials::Token(number.to_string());
            cache.insert(&token, Principal::Stranger, now);
        }
        assert_eq!(cache.entries.len(), MAX_ENTRIES);
        assert!(cache.get(&Credentials::Token("0".into()), now).is_some());
        cache.insert(
            &Credentials::Token("new".into()),
            Principal::Stranger,
            now + TTL,
        );
        assert_eq!(cache.entries.len(), 1);
    }
}
