//! Former names of public items, kept for compatibility.

use std::net::IpAddr;
use std::time::Instant;

pub use crate::{
    CredentialCache as Remembered, Credentials as Claim, InvalidToken as Unproven,
    LoginThrottle as Guesses, Principal as Person, Throttled as TooMany,
};
use crate::{CredentialCache, Credentials, LoginThrottle, Principal};

impl LoginThrottle {
    #[doc(hidden)]
    pub fn wrong(&mut self, address: Option<IpAddr>, name: &str, now: Instant) {
        self.record_failure(address, name, now);
    }

    #[doc(hidden)]
    pub fn right(&mut self, address: Option<IpAddr>, name: &str) {
        self.record_success(address, name);
    }
}

impl CredentialCache {
    #[doc(hidden)]
    pub fn note(&mut self, credentials: &Credentials, principal: Principal, now: Instant) {
        self.insert(credentials, principal, now);
    }

    #[doc(hidden)]
    pub fn forget(&mut self) {
        self.clear();
    }
}
