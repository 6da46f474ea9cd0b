//! Replaces the verification of credentials in builds without the `users` feature.
//!
//! The node still loads the users and enforces their permissions. In a cluster that has users it refuses every login, so
//! a client has only the rights that its connection gives it on any other node.

use ferrolite_users::{Credentials, Key, Principal};
use ferrolite_wire::ErrorCode;

use super::authenticate::Refused;
use super::{Caller, Users};
use crate::error::Error;
use crate::sessions::failure::Failure;

/// Whether clients can log in.
pub(super) const IS_SUPPORTED: bool = false;

#[derive(Debug)]
pub(super) struct Verifier;

impl Verifier {
    pub(super) fn new() -> Result<Self, Error> {
        Ok(Self)
    }

    pub(super) fn clear(&self) {}
}

/// A key cannot be parsed, but its presence enables authentication.
pub(super) fn key(_: &[u8]) -> Option<Key> {
    None
}

pub(super) fn is_hash(_: &str) -> bool {
    false
}

/// The strength of a hash cannot be checked, so every password change is refused.
pub(crate) fn check_new_hash(_: &str) -> Result<(), Failure> {
    Err(Failure::new(
        ErrorCode::AUTH,
        Refused::Unsupported.to_string(),
    ))
}

impl Users {
    pub(super) async fn verify(&self, _: &Caller, _: &Credentials) -> Result<Principal, Refused> {
        Err(Refused::Unsupported)
    }
}
