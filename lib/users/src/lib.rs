//! Who may use a cluster: what is kept of users, and how somebody who claims to be one is checked.
//!
//! ```text
//! rows of the database ferrolite.users ──► Directory ◄── Person ◄── Claim: a password, a token
//!                                              │
//!                                              ▼
//!                                           Rights
//! ```
//!
//! - [`schema`] is how users are kept: as rows of a database that is replicated like any other.
//! - A [`Directory`] is what they say. It tells what a [`Principal`] may do with a database.
//! - A [`Credentials`] is how somebody says who they are; [`password`], [`Token`] and [`Key`] check it.
//! - [`CredentialCache`] spares those who have shown a right password the next check, and [`LoginThrottle`] makes those wait who have not.
//! - [`rqlite`] reads the file with users that rqlite has.
//!
//! Nothing here does I/O, reads a clock, or knows what a node is.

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
