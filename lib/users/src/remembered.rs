//! Who has shown something right a short while ago, so that it need not be checked again with each request.

use std::collections::HashMap;
use std::fmt;
use std::time::{Duration, Instant};

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

use crate::claim::Claim;
use crate::directory::Person;

/// For how long.
const FOR: Duration = Duration::from_secs(300);
/// More than this are not remembered at one time.
const MOST: usize = 10_000;

/// Who has shown a right password of late. No password can be read from it: it holds hashes, with a key that only this value has.
pub struct Remembered {
    key: [u8; 32],
    known: HashMap<[u8; 32], (Person, Instant)>,
}

impl fmt::Debug for Remembered {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Remembered")
            .field("known", &self.known.len())
            .finish_non_exhaustive()
    }
}

impl Remembered {
    /// Nobody is known yet.
    ///
    /// # Errors
    /// If the system gives no random numbers.
    pub fn new() -> Result<Self, getrandom::Error> {
        let mut key = [0; 32];
        getrandom::fill(&mut key)?;
        Ok(Self {
            key,
            known: HashMap::new(),
        })
    }

    /// What stands for a claim. It takes a moment for a long one.
    fn mark(&self, claim: &Claim) -> Option<[u8; 32]> {
        let (kind, name, secret) = match claim {
            Claim::Nobody => return None,
            Claim::Password { name, password } => (0, &**name, password),
            Claim::Token(token) => (1, "", token),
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
    pub fn get(&self, claim: &Claim, now: Instant) -> Option<&Person> {
        let (person, until) = self.known.get(&self.mark(claim)?)?;
        (now < *until).then_some(person)
    }

    /// A claim was right.
    pub fn note(&mut self, claim: &Claim, person: Person, now: Instant) {
        let Some(mark) = self.mark(claim) else {
            return;
        };
        if self.known.len() >= MOST {
            self.known.retain(|_, (_, until)| now < *until);
        }
        if self.known.len() < MOST {
            self.known.insert(mark, (person, now + FOR));
        }
    }

    /// What was right may be so no more.
    pub fn forget(&mut self) {
        self.known.clear();
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn claim(name: &str, password: &str) -> Claim {
        Claim::Password {
            name: name.into(),
            password: password.into(),
        }
    }

    /// Protects: only the very same claim is spared a check, for a while, and until the users change.
    #[test]
    fn the_same_again() {
        let mut remembered = Remembered::new().unwrap();
        let (now, bob) = (Instant::now(), Person::Token([1; 32]));
        remembered.note(&claim("bob", "secret"), bob.clone(), now);
        assert_eq!(remembered.get(&claim("bob", "secret"), now), Some(&bob));
        let others = [
            claim("bo", "bsecret"),
            claim("bob", "secre"),
            claim("", "bobsecret"),
            Claim::Token("bobsecret".into()),
            Claim::Nobody,
        ];
        for other in others {
            assert_eq!(remembered.get(&other, now), None, "{other:?}");
        }
        assert_eq!(remembered.get(&claim("bob", "secret"), now + FOR), None);
        remembered.forget();
        assert_eq!(remembered.get(&claim("bob", "secret"), now), None);
    }

    /// Memory is bounded, and those that are known stay so.
    #[test]
    fn bounded() {
        let mut remembered = Remembered::new().unwrap();
        let now = Instant::now();
        for number in 0..MOST + 10 {
            let token = Claim::Token(number.to_string());
            remembered.note(&token, Person::Stranger, now);
        }
        assert_eq!(remembered.known.len(), MOST);
        assert!(remembered.get(&Claim::Token("0".into()), now).is_some());
        remembered.note(&Claim::Token("new".into()), Person::Stranger, now + FOR);
        assert_eq!(remembered.known.len(), 1);
    }
}
