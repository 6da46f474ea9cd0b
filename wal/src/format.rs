//! What all files of this crate have in common: how they begin, how high their numbers get, and how a full disk shows.

use std::io;

use crate::bytes_le::{get_u32, slice};

/// No number, position, index or term that a log gets to is higher than this; so sums of them never overflow.
pub(crate) const MAX_NUMBER: u64 = 1 << 60;
/// Why a record with a higher one is refused.
pub(crate) const NUMBER_TOO_HIGH: &str = "an index or a term is at most 2^60";

/// The first sixteen bytes of every file of ours: magic, version, and a checksum of both.
pub(crate) fn prefix(magic: [u8; 8], version: u32) -> Vec<u8> {
    let mut bytes = magic.to_vec();
    bytes.extend_from_slice(&version.to_le_bytes());
    let checksum = crc32fast::hash(&bytes);
    bytes.extend_from_slice(&checksum.to_le_bytes());
    bytes
}

/// The version in a prefix, if the prefix is whole.
pub(crate) fn check_prefix(magic: [u8; 8], bytes: &[u8]) -> Option<u32> {
    let head = slice(bytes, 0, 12)?;
    if get_u32(bytes, 12)? != crc32fast::hash(head) || slice(bytes, 0, 8)? != magic {
        return None;
    }
    get_u32(bytes, 8)
}

/// Whether an operation failed because the disk is full, or this user's share of it.
pub(crate) fn is_disk_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}
