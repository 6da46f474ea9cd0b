//! Decoding of little-endian fields from untrusted input, and the prefix that all of this crate's formats share.

/// A cursor over bytes. Its methods return `None` if too few bytes remain.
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

/// Size of the prefix: magic (8), version (4) and a checksum of both (4).
pub(crate) const PREFIX_BYTES: usize = 16;

/// Encodes the prefix. Its checksum is at the same offset in all versions, which distinguishes a newer format from
/// corruption.
pub(crate) fn prefix(magic: [u8; 8], version: u32) -> Vec<u8> {
    let mut bytes = magic.to_vec();
    bytes.extend_from_slice(&version.to_le_bytes());
    let checksum = crc32fast::hash(&bytes);
    bytes.extend_from_slice(&checksum.to_le_bytes());
    bytes
}

/// Reads a prefix and returns its version, or `None` if it is not a valid prefix with this magic.
pub(crate) fn version(reader: &mut Reader<'_>, magic: [u8; 8]) -> Option<u32> {
    let found = reader.take(PREFIX_BYTES)?;
    let mut fields = Reader::new(found);
    fields.take(magic.len())?;
    let version = fields.u32()?;
    (found == prefix(magic, version)).then_some(version)
}
