//! Connections by TLS: in memory, and with OpenSSL and Go on the other side.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

mod certificates;
mod files;
mod go;
mod memory;
mod openssl;
mod revocation;
mod sockets;
