//! TLS 1.3 for nodes and clients, in pure Rust. The crate does no socket I/O and is independent of the application
//! protocol.
//!
//! - [`Credentials`] loads certificates from [`Files`] or [memory](Pem), reloads them when they change, and provides rustls
//!   configurations.
//! - [`ClientCredentials`] does the same for clients, with or without a client certificate.
//! - [`DetectedProtocol`] identifies a connection's protocol from its first byte, so that one port can serve all
//!   protocols.
//! - [`explain`] describes why a handshake failed.
//! - [`Authority`] issues certificates.
//! - [`managed`] has the keys and configurations of clusters that need no certificate files.
//! - [`provider`] is the rustls cryptography provider, built on the RustCrypto and dalek crates.

mod client;
mod details;
mod error;
mod files;
mod issue;
mod known;
pub mod managed;
mod pem;
mod provider;
mod revocation;
mod sniff;
mod source;
mod trust;

pub use client::{ClientCredentials, server_name};
pub use details::{Details, alternative_names, covers};
pub use error::{Error, explain, speaks_tls};
pub use files::{Credentials, Files};
pub use issue::{Authority, Issued, Purpose, shared};
pub use known::Known;
pub use pem::normalize_pem;
pub use provider::provider;
pub use rustls;
pub use sniff::{DetectedProtocol, NO_TLS};
pub use source::{CertificateSource, Pem};
