//! Definitions shared by all file formats: the file prefix, numeric limits and disk-full detection.

use std::io;

use crate::bytes_le::{get_u32, slice};

/// Upper limit for segment numbers, positions, indexes and terms. It ensures that their sums cannot overflow.
pub(crate) const MAX_NUMBER: u64 = 1 << 60;
/// The error message for a record that exceeds [`MAX_NUMBER`].
pub(crate) const NUMBER_TOO_HIGH: &str = "an index or a term cannot exceed 2^60";

/// Returns the 16-byte prefix of every file: magic, version, and a checksum of both.
///
/// The checksum is at the same offset in all versions, which distinguishes a newer format from corruption.
#[must_use]
pub fn prefix(magic: [u8; 8], version: u32) -> Vec<u8> {
    with_checksum([&magic[..], &version.to_le_bytes()].concat())
}

/// Returns `bytes` followed by their CRC-32.
#[must_use]
pub fn with_checksum(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
    bytes
}

/// Returns the version in a prefix, if the magic and checksum are valid.
#[must_use]
pub fn check_prefix(magic: [u8; 8], bytes: &[u8]) -> Option<u32> {
    let head = slice(bytes, 0, 12)?;
    if get_u32(bytes, 12)? != crc32fast::hash(head) || slice(bytes, 0, 8)? != magic {
        return None;
    }
    get_u32(bytes, 8)
}

/// Returns whether `error` means that the disk is full or the user's quota is exceeded.
#[must_use]
pub fn is_disk_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}
