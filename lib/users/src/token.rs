//! Random tokens. They cannot be guessed, so a quick hash of them is all that is kept.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

/// A new token, to be shown once.
#[derive(Clone)]
pub struct Token(String);

/// What is kept of a token.
#[derive(Clone, Debug)]
pub struct TokenHash([u8; 32]);

impl Token {
    /// Makes one of 32 random bytes.
    ///
    /// # Errors
    /// If the system gives no random numbers.
    pub fn random() -> Result<Self, getrandom::Error> {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes)?;
        Ok(Self(URL_SAFE_NO_PAD.encode(bytes)))
    }

    /// The text that its owner sends.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Token(…)")
    }
}

impl TokenHash {
    /// The hash of what somebody has sent as a token.
    #[must_use]
    pub fn of(token: &str) -> Self {
        Self(Sha256::digest(token.as_bytes()).into())
    }

    /// What is to be stored.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl From<[u8; 32]> for TokenHash {
    fn from(stored: [u8; 32]) -> Self {
        Self(stored)
    }
}

/// In the same time whatever they are.
impl PartialEq for TokenHash {
    fn eq(&self, other: &Self) -> bool {
        self.0.ct_eq(&other.0).into()
    }
}

impl Eq for TokenHash {}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Whoever has the token is known by what was stored of it, and nobody else.
    #[test]
    fn a_token_is_known_by_its_hash() {
        let (one, other) = (Token::random().unwrap(), Token::random().unwrap());
        let stored = TokenHash::from(*TokenHash::of(one.as_str()).as_bytes());
        assert!(stored == TokenHash::of(one.as_str()));
        assert!(stored != TokenHash::of(other.as_str()));
        assert!(!format!("{one:?}").contains(one.as_str()));
    }
}
