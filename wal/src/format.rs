//! Definitions shared by all file formats: the file prefix, numeric limits and disk-full detection.

use std::io;

use crate::bytes_le::{get_u32, slice};

/// Upper limit for segment numbers, positions, indexes and terms. It ensures that their sums cannot overflow.
pub(crate) const MAX_NUMBER: u64 = 1 << 60;
/// The error message for a record that exceeds [`MAX_NUMBER`].
pub(crate) const NUMBER_TOO_HIGH: &str = "an index or a term cannot exceed 2^60";

/// Returns the 16-byte prefix of every file: magic, version, and a checksum of both.
pub(crate) fn prefix(magic: [u8; 8], version: u32) -> Vec<u8> {
    let mut bytes = magic.to_vec();
    bytes.extend_from_slice(&version.to_le_bytes());
    let checksum = crc32fast::hash(&bytes);
    bytes.extend_from_slice(&checksum.to_le_bytes());
    bytes
}

/// Returns the version in a prefix, if the magic and checksum are valid.
pub(crate) fn check_prefix(magic: [u8; 8], bytes: &[u8]) -> Option<u32> {
    let head = slice(bytes, 0, 12)?;
    if get_u32(bytes, 12)? != crc32fast::hash(head) || slice(bytes, 0, 8)? != magic {
        return None;
    }
    get_u32(bytes, 8)
}

/// Returns whether `error` means that the disk is full or the user's quota is exceeded.
pub(crate) fn is_disk_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}
