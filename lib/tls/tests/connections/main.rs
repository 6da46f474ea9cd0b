//! Integration tests of handshakes and certificate files. Tests that require Go or OpenSSL are in the `interop` target.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

mod certificates;
mod files;
mod memory;
mod pem;
mod revocation;
