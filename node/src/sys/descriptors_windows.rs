//! The interface of `descriptors.rs` for Windows, which has no per-process limit that a node could reach.

use std::io;

/// Does nothing, because Windows has no limit on open files and connections to raise. Returns `u64::MAX`.
///
/// # Errors
/// Never fails on Windows.
pub fn raise_descriptor_limit() -> io::Result<u64> {
    Ok(u64::MAX)
}

pub(crate) fn limit_reached_by<S>(_socket: &S) -> Option<u64> {
    None
}

pub(crate) fn limit_for_databases() -> Option<u64> {
    None
}

pub(crate) fn limit() -> Option<u64> {
    None
}

pub(crate) fn are_scarce() -> bool {
    false
}

pub(crate) fn spare() -> Option<()> {
    Some(())
}
