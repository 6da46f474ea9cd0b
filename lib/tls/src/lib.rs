//! TLS 1.3 for nodes and clients: without C, without I/O on sockets, and without a word about what the connections carry.
//!
//! - [`Credentials`] reads certificates from [`Files`], again when they change, and has the configurations for connections.
//! - [`ClientCredentials`] is the same for who only connects, with a certificate or without.
//! - [`DetectedProtocol`] tells by the first byte whether a connection is one of TLS, so that a port can serve all kinds.
//! - [`explain`] says in words why two sides do not agree.
//! - [`Authority`] makes certificates.
//! - [`provider`] is the cryptography below: rustls on RustCrypto's and dalek's crates.

mod client;
mod details;
mod error;
mod files;
mod issue;
mod provider;
mod revocation;
mod sniff;
mod trust;

pub use client::{ClientCredentials, server_name};
pub use details::{Details, alternative_names};
pub use error::{Error, explain, speaks_tls};
pub use files::{Credentials, Files};
pub use issue::{Authority, Issued, Purpose, shared};
pub use provider::provider;
pub use rustls;
#[doc(hidden)]
pub use sniff::DetectedProtocol as Opening;
pub use sniff::{DetectedProtocol, NO_TLS};
