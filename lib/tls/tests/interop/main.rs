//! Interoperability tests against OpenSSL and Go's `crypto/tls`. They fail unless `openssl` and `go` are on the `PATH`.
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::indexing_slicing)]

#[allow(dead_code, reason = "shared with the `connections` target")]
#[path = "../connections/certificates.rs"]
mod certificates;
mod go;
mod openssl;
mod sockets;
