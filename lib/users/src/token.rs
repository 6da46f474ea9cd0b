//! Random bearer tokens. They cannot be guessed, so a fast hash is sufficient for storing them.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

/// A new token, which is shown to its owner once.
#[derive(Clone)]
pub struct Token(String);

/// The stored SHA-256 hash of a token.
#[derive(Clone, Debug)]
pub struct TokenHash([u8; 32]);

impl Token {
    /// Generates a token from 32 random bytes.
    ///
    /// # Errors
    /// Returns an error if the system's random number generator fails.
    pub fn random() -> Result<Self, getrandom::Error> {
        let mut bytes = [0; 32];
        getrandom::fill(&mut bytes)?;
        Ok(Self(URL_SAFE_NO_PAD.encode(bytes)))
    }

    /// Puts the start of a client string before the token.
    #[must_use]
    pub fn with_prefix(self, prefix: &str) -> Self {
        Self(format!("{prefix}{}", self.0))
    }

    /// Returns the string that the client sends.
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
    /// Hashes a token that a client has sent. Of a client string, only the token counts.
    #[must_use]
    pub fn of(token: &str) -> Self {
        let in_string = token
            .strip_prefix("ferrolite-client-")
            .and_then(|it| it.split_once('-'));
        let token = in_string.map_or(token, |(_, token)| token);
        Self(Sha256::digest(token.as_bytes()).into())
    }

    /// Returns the bytes to store.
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

/// Compares in constant time.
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

    /// A stored hash matches its own token and no other.
    #[test]
    fn a_token_is_known_by_its_hash() {
        let (one, other) = (Token::random().unwrap(), Token::random().unwrap());
        let stored = TokenHash::from(*TokenHash::of(one.as_str()).as_bytes());
        assert!(stored == TokenHash::of(one.as_str()));
        assert!(stored != TokenHash::of(other.as_str()));
        assert!(!format!("{one:?}").contains(one.as_str()));
    }
}
