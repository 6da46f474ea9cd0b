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
//! - A [`Directory`] is the in-memory form of those rows, with an [`Entry`] for each. It returns the [`Rights`] of a [`Principal`] on a database.
//! - A client presents [`Credentials`], which [`password`], [`Token`] and [`Key`] verify.
//! - [`CredentialCache`] avoids verifying the same password repeatedly, and [`LoginThrottle`] delays attempts after
//!   failures.
//! - [`rqlite`] parses rqlite's user file.
//!
//! The crate does no I/O, reads no clock and does not depend on the node. Its default feature `authentication` verifies
//! credentials, and includes `management`, which creates them. Without both, the crate contains no cryptography.

mod bearer;
#[cfg(feature = "authentication")]
mod credential_cache;
mod credentials;
mod directory;
#[cfg(feature = "authentication")]
mod jwt;
#[cfg(feature = "management")]
mod key;
#[cfg(feature = "authentication")]
mod login_throttle;
#[cfg(feature = "management")]
pub mod password;
mod rights;
#[cfg(feature = "management")]
pub mod rqlite;
pub mod schema;
#[cfg(feature = "management")]
mod token;

pub use bearer::{Bearer, Key};
pub use credentials::Credentials;
pub use directory::{Directory, Entry, Principal};
pub use rights::{Grants, Level, Rights};
#[cfg(feature = "authentication")]
pub use {
    credential_cache::CredentialCache,
    jwt::{InvalidToken, TokenError},
    login_throttle::{LoginThrottle, Throttled},
};
#[cfg(feature = "management")]
pub use {
    key::KeyError,
    token::{Token, TokenHash},
};
