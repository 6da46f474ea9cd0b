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
//! - A [`Directory`] is what they say. It tells what a [`Person`] may do with a database.
//! - A [`Claim`] is how somebody says who they are; [`password`], [`Token`] and [`Key`] check it.
//! - [`Remembered`] spares those who have shown a right password the next check, and [`Guesses`] makes those wait who have not.
//! - [`rqlite`] reads the file with users that rqlite has.
//!
//! Nothing here does I/O, reads a clock, or knows what a node is.

mod claim;
mod directory;
mod guesses;
mod jwt;
pub mod password;
mod remembered;
mod rights;
pub mod rqlite;
pub mod schema;
mod token;

pub use claim::Claim;
pub use directory::{Directory, Person};
pub use guesses::{Guesses, TooMany};
pub use jwt::{Bearer, Key, KeyError, TokenError, Unproven};
pub use remembered::Remembered;
pub use rights::{Grants, Level, Rights};
pub use token::{Token, TokenHash};
