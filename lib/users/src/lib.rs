//! Authentication and authorization: how a cluster stores its users and verifies credentials.
//!
//! ```text
//! rows of the database ferrolite.users ──► Directory ◄── Principal ◄── Credentials: a password or a token
//!                                              │
//!                                              ▼
//!                                           Rights
//! ```
//!
//! - [`schema`] defines how users are stored: as rows of a database that is replicated like any other.
//! - A [`Directory`] is the in-memory form of those rows. It returns the [`Rights`] of a [`Principal`] on a database.
//! - A client presents [`Credentials`], which [`password`], [`Token`] and [`Key`] verify.
//! - [`CredentialCache`] avoids verifying the same password repeatedly, and [`LoginThrottle`] delays attempts after
//!   failures.
//! - [`rqlite`] parses rqlite's user file.
//!
//! The crate does no I/O, reads no clock and does not depend on the node. Without its default feature `authentication`,
//! it contains no cryptography and cannot verify credentials.

mod bearer;
#[cfg(feature = "authentication")]
mod credential_cache;
mod credentials;
#[cfg(feature = "authentication")]
mod deprecated;
mod directory;
#[cfg(feature = "authentication")]
mod jwt;
#[cfg(feature = "authentication")]
mod login_throttle;
#[cfg(feature = "authentication")]
pub mod password;
mod rights;
#[cfg(feature = "authentication")]
pub mod rqlite;
pub mod schema;
#[cfg(feature = "authentication")]
mod token;

pub use bearer::{Bearer, Key};
pub use credentials::Credentials;
#[cfg(feature = "authentication")]
#[doc(hidden)]
pub use deprecated::{Claim, Guesses, Person, Remembered, TooMany, Unproven};
pub use directory::{Directory, Principal};
pub use rights::{Grants, Level, Rights};
#[cfg(feature = "authentication")]
pub use {
    credential_cache::CredentialCache,
    jwt::{InvalidToken, KeyError, TokenError},
    login_throttle::{LoginThrottle, Throttled},
    token::{Token, TokenHash},
};
