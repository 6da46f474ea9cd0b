//! Who has shown something right a short while ago, so that it need not be checked again with each request.

use std::collections::HashMap;
use std::fmt;
use std::time::{Duration, Instant};

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use crate::credentials::Credentials;
use crate::directory::Principal;

/// For how long.
const TTL: Duration = Duration::from_secs(300);
/// More than this are not remembered at one time.
const MAX_ENTRIES: usize = 10_000;

/// Who has shown a right password of late. No password can be read from it: it holds hashes, with a key that only this value has.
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
    /// Nobody is known yet.
    ///
    /// # Errors
    /// If the system gives no random numbers.
    pub fn new() -> Result<Self, getrandom::Error> {
        let mut key = [0; 32];
        getrandom::fill(&mut key)?;
        Ok(Self {
            key,
            entries: HashMap::new(),
        })
    }

    /// What stands for a claim. It takes a moment for a long one.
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

    /// Who has claimed the same, and was right.
    #[must_use]
    pub fn get(&self, credentials: &Credentials, now: Instant) -> Option<&Principal> {
        let (principal, until) = self.entries.get(&self.digest(credentials)?)?;
        (now < *until).then_some(principal)
    }

    /// A claim was right.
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

    /// What was right may be so no more.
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

    /// Protects: only the very same claim is spared a check, for a while, and until the users change.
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

    /// Memory is bounded, and those that are known stay so.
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
