//! Bounds-checked access to bytes, and the checksums and the prefix that all of this crate's formats share.

pub(crate) use ferrolite_wal::bytes_le::copy_prefix;
use ferrolite_wal::format::check_prefix;
pub(crate) use ferrolite_wal::format::{prefix, with_checksum};

/// A cursor over bytes with little-endian fields. Its methods return `None` if too few bytes remain.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reader<'a> {
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    pub(crate) fn new(bytes: &'a [u8]) -> Reader<'a> {
        Reader { rest: bytes }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Returns the number of remaining bytes.
    pub(crate) fn len(&self) -> usize {
        self.rest.len()
    }

    pub(crate) fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.rest.split_at_checked(len)?;
        self.rest = rest;
        Some(taken)
    }

    fn array<const N: usize>(&mut self) -> Option<[u8; N]> {
        self.take(N)?.try_into().ok()
    }

    pub(crate) fn u16(&mut self) -> Option<u16> {
        self.array().map(u16::from_le_bytes)
    }

    pub(crate) fn u32(&mut self) -> Option<u32> {
        self.array().map(u32::from_le_bytes)
    }

    pub(crate) fn u64(&mut self) -> Option<u64> {
        self.array().map(u64::from_le_bytes)
    }
}

/// Copies `field` to offset `at`, if it fits. Returns the offset after it.
pub(crate) fn put(bytes: &mut [u8], at: usize, field: &[u8]) -> usize {
    if let Some(place) = bytes.get_mut(at..at + field.len()) {
        place.copy_from_slice(field);
    }
    at + field.len()
}

/// Computes the CRC-32 of the concatenation of `parts`.
pub(crate) fn checksum(parts: &[&[u8]]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    for part in parts {
        hasher.update(part);
    }
    hasher.finalize()
}

/// Size of the prefix: magic (8), version (4) and a checksum of both (4).
pub(crate) const PREFIX_BYTES: usize = 16;

/// Reads a prefix and returns its version, or `None` if it is not a valid prefix with this magic.
pub(crate) fn version(reader: &mut Reader<'_>, magic: [u8; 8]) -> Option<u32> {
    check_prefix(magic, reader.take(PREFIX_BYTES)?)
}
