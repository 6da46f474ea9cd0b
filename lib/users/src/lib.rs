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
//! The crate does no I/O, reads no clock and does not depend on the node.

mod credential_cache;
mod credentials;
mod deprecated;
mod directory;
mod jwt;
mod login_throttle;
pub mod password;
mod rights;
pub mod rqlite;
pub mod schema;
mod token;

pub use credential_cache::CredentialCache;
pub use credentials::Credentials;
#[doc(hidden)]
pub use deprecated::{Claim, Guesses, Person, Remembered, TooMany, Unproven};
pub use directory::{Directory, Principal};
pub use jwt::{Bearer, InvalidToken, Key, KeyError, TokenError};
pub use login_throttle::{LoginThrottle, Throttled};
pub use rights::{Grants, Level, Rights};
pub use token::{Token, TokenHash};
