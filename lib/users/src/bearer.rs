//! The holder of a verified JSON Web Token, and the key of its issuer.

use crate::rights::{Grants, Level};

/// The tolerated clock skew, in seconds.
pub(crate) const LEEWAY: u64 = 60;

/// The public key of a token issuer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Key(pub(crate) [u8; 32]);

impl Key {
    /// Returns the bytes to store.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

/// The claims of a verified token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bearer {
    /// The key that signed the token.
    pub(crate) key: Key,
    pub(crate) scope: Scope,
    pub(crate) until: Option<u64>,
}

/// The databases to which a token applies.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(not(feature = "authentication"), allow(dead_code))]
pub(crate) enum Scope {
    /// Those that its claims name.
    Named(Grants),
    /// Those of the user who has the name of its key, at most with this level.
    OfKey(Level),
}

impl Bearer {
    /// Returns the first second at which the token is no longer [valid](Self::is_valid_at).
    pub(crate) fn expiry(&self) -> Option<u64> {
        Some(self.until?.saturating_add(LEEWAY + 1))
    }

    /// Returns whether the token has not expired yet.
    pub(crate) fn is_valid_at(&self, now: u64) -> bool {
        let until = self.until;
        until.is_none_or(|until| now <= until.saturating_add(LEEWAY))
    }
}
