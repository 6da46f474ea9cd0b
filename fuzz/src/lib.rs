//! Fuzz targets for each layer of Ferrolite.
//!
//! Each function in a layer's module is a *target*: it passes arbitrary bytes to one part of the layer, and panics if
//! an invariant is violated. The programs in `fuzz_targets/` run these functions under libFuzzer's coverage-guided
//! search. The `replay` test runs them on the seeds in `corpus/` and on a few thousand mutations, on any toolchain and
//! without libFuzzer.
//!
//! The targets check more than the absence of panics. Codecs must round-trip. The log and the slot files must return
//! nothing that was not written. The WAL view is compared with a naive model, and the snapshot sink with the snapshot
//! source. Formats with checksums are tested twice: with corruption, which the checksum must detect, and with *forged*
//! content under a recomputed checksum, which must at least do no harm.
//!
//! ```
//! // This is not a valid message, so the target only checks that nothing panics.
//! # #[cfg(feature = "wire")]
//! ferrolite_fuzz::wire::wire_request(b"GET / HTTP/1.1\r\n\r\n");
//! ```

#![forbid(unsafe_code)]

#[cfg(feature = "backup")]
pub mod backup;
#[cfg(feature = "consensus")]
pub mod consensus;
#[cfg(feature = "dqlite")]
pub mod dqlite;
#[cfg(feature = "encryption")]
pub mod encryption;
#[cfg(feature = "sql")]
pub mod functions;
#[cfg(feature = "http")]
pub mod http;
#[cfg(feature = "node")]
pub mod node;
#[cfg(feature = "pager")]
pub mod pager;
#[cfg(feature = "search")]
pub mod search;
#[cfg(feature = "sql")]
pub mod sql;
pub mod tape;
#[cfg(feature = "trust")]
pub mod trust;
#[cfg(feature = "users")]
pub mod users;
#[cfg(feature = "wal")]
pub mod wal;
#[cfg(feature = "wire")]
pub mod wire;

/// A function that panics if its input causes an invariant violation.
pub type Target = fn(&[u8]);

/// Returns the targets of the enabled features, with their names.
#[must_use]
pub fn targets() -> Vec<(&'static str, Target)> {
    let layers: &[&[(&str, Target)]] = &[
        #[cfg(feature = "backup")]
        backup::TARGETS,
        #[cfg(feature = "consensus")]
        consensus::TARGETS,
        #[cfg(feature = "dqlite")]
        dqlite::TARGETS,
        #[cfg(feature = "encryption")]
        encryption::TARGETS,
        #[cfg(feature = "sql")]
        functions::TARGETS,
        #[cfg(feature = "http")]
        http::TARGETS,
        #[cfg(feature = "node")]
        node::TARGETS,
        #[cfg(feature = "pager")]
        pager::TARGETS,
        #[cfg(feature = "search")]
        search::TARGETS,
        #[cfg(feature = "sql")]
        sql::TARGETS,
        #[cfg(feature = "trust")]
        trust::TARGETS,
        #[cfg(feature = "users")]
        users::TARGETS,
        #[cfg(feature = "wal")]
        wal::TARGETS,
        #[cfg(feature = "wire")]
        wire::TARGETS,
    ];
    layers.concat()
}
