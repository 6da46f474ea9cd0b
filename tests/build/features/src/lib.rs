//! This crate has no code. It enables features of other crates, so that the engine and the SQL layer are compiled once.
//!
//! Cargo gives each dependency the features that the selected packages ask for, and compiles everything above it again when
//! they differ. `cargo run` selects this crate as a default member, and the tests of crates that need the engine have it as
//! a dev-dependency. Programs that use Ferrolite, and builds with `-p ferrolite`, never get it.
//!
//! The test `one_build` of `tests/xtask` names any feature that is missing from the manifest.
