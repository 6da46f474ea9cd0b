//! The record format: one log entry within a segment.
//!
//! ```text
//!  0  u32  payload length in bytes
//!  4  u8   kind, defined by the caller
//!  5  u8   gap: unused bytes before the next record, in units of 8
//!  6  [2]  zero
//!  8  u64  index, 1 to 2^60
//! 16  u64  term, 1 to 2^60
//! 24  u64  term of the previous entry (index - 1)
//! 32  u32  distance in bytes back to the durable position when this record was written
//! 36  u32  link: the header checksum of the previous record
//! 40  u32  CRC-32 of the payload
//! 44  u32  CRC-32 of: salt (u64), segment number (u64), offset (u32), bytes 0 to 44
//! 48       payload, padded with zeros to a multiple of 8
//! ```
//!
//! The header checksum covers the record's address, so a record is valid at only one offset of one segment. This
//! rejects stale records in a recycled file, misdirected writes, and client data that resembles a record. The salt is a
//! random number per log that clients do not know.
//!
//! The durable position distinguishes corruption from a torn write: if a later record shows that the log was durable
//! past an invalid record, that record was once complete.

use bytes::Bytes;

use crate::bytes_le::{array, get_u8, get_u32, get_u64};
use crate::format::MAX_NUMBER;

/// Size of a record header, in bytes.
pub const HEADER_BYTES: u32 = 48;
/// Alignment of records, in bytes.
pub(crate) const ALIGNMENT: u32 = 8;

/// A log entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The entry's index, from 1 to 2⁶⁰. Indexes have no gaps.
    pub index: u64,
    /// The entry's term, from 1 to 2⁶⁰. Terms never decrease along the log.
    pub term: u64,
    /// The payload type, defined by the caller.
    pub kind: u8,
    /// The opaque payload.
    pub payload: Bytes,
}

/// The address of a record, which its header checksum covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RecordAddress {
    pub salt: u64,
    pub segment: u64,
    pub offset: u32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RecordHeader {
    pub len: u32,
    pub kind: u8,
    pub gap: u8,
    pub index: u64,
    pub term: u64,
    pub prev_term: u64,
    pub durable_back: u32,
    pub link: u32,
    pub payload_crc: u32,
}

impl RecordHeader {
    /// Appends the encoded header to `out` and returns its checksum, which the next record links to.
    pub fn encode(&self, address: RecordAddress, out: &mut Vec<u8>) -> u32 {
        let mut bytes = [0; HEADER_BYTES as usize];
        let (fields, checksum_field) = bytes.split_at_mut(44);
        let mut at = fields.iter_mut();
        let mut put = |field: &[u8]| at.by_ref().zip(field).for_each(|(to, from)| *to = *from);
        put(&self.len.to_le_bytes());
        put(&[self.kind, self.gap, 0, 0]);
        put(&self.index.to_le_bytes());
        put(&self.term.to_le_bytes());
        put(&self.prev_term.to_le_bytes());
        put(&self.durable_back.to_le_bytes());
        put(&self.link.to_le_bytes());
        put(&self.payload_crc.to_le_bytes());
        let checksum = header_checksum(address, fields);
        checksum_field.copy_from_slice(&checksum.to_le_bytes());
        out.extend_from_slice(&bytes);
        checksum
    }

    /// Decodes the header at the start of `bytes`. Returns it with its checksum if it is valid at `address`.
    pub fn decode(address: RecordAddress, bytes: &[u8]) -> Option<(RecordHeader, u32)> {
        // Index 0 is invalid, so zeroed space is rejected without computing a checksum.
        let index = get_u64(bytes, 8).filter(|index| *index != 0)?;
        let fields: [u8; 44] = array(bytes, 0)?;
        let checksum = get_u32(bytes, 44)?;
        if array::<2>(bytes, 6)? != [0; 2] || header_checksum(address, &fields) != checksum {
            return None;
        }
        let header = RecordHeader {
            len: get_u32(bytes, 0)?,
            kind: get_u8(bytes, 4)?,
            gap: get_u8(bytes, 5)?,
            index,
            term: get_u64(bytes, 16)?,
            prev_term: get_u64(bytes, 24)?,
            durable_back: get_u32(bytes, 32)?,
            link: get_u32(bytes, 36)?,
            payload_crc: get_u32(bytes, 40)?,
        };
        // A valid checksum does not rule out forged values.
        let numbers = [header.index, header.term, header.prev_term];
        if header.term == 0 || numbers.iter().any(|number| *number > MAX_NUMBER) {
            return None;
        }
        Some((header, checksum))
    }
}

fn header_checksum(address: RecordAddress, fields: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&address.salt.to_le_bytes());
    hasher.update(&address.segment.to_le_bytes());
    hasher.update(&address.offset.to_le_bytes());
    hasher.update(fields);
    hasher.finalize()
}

/// Returns the size on disk of a record with `len` payload bytes, or `None` on overflow.
pub(crate) fn stored_bytes(len: u32) -> Option<u32> {
    len.checked_add(HEADER_BYTES)?
        .checked_next_multiple_of(ALIGNMENT)
}

#[cfg(test)]
mod tests {
    #![allow(
        clippy::unwrap_used,
        clippy::expect_used,
        clippy::indexing_slicing,
        clippy::cast_possible_truncation
    )]

    use super::*;

    /// A header is valid only at its own address, and any flipped bit invalidates it.
    #[test]
    fn header_is_valid_at_one_address() {
        let header = RecordHeader {
            len: 5,
            kind: 3,
            gap: 4,
            index: 7,
            term: 2,
            prev_term: 1,
            durable_back: 100,
            link: 9,
            payload_crc: 11,
        };
        let address = RecordAddress {
            salt: 1,
            segment: 2,
            offset: 4096,
        };
        let mut bytes = Vec::new();
        let checksum = header.encode(address, &mut bytes);
        assert_eq!(bytes.len(), 48);
        assert_eq!(
            RecordHeader::decode(address, &bytes),
            Some((header, checksum))
        );
        for other in [
            RecordAddress { salt: 3, ..address },
            RecordAddress {
                segment: 3,
                ..address
            },
            RecordAddress {
                offset: 4104,
                ..address
            },
        ] {
            assert_eq!(RecordHeader::decode(other, &bytes), None);
        }
        for bit in 0..bytes.len() * 8 {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(RecordHeader::decode(address, &flipped), None, "bit {bit}");
        }
        for len in 0..bytes.len() {
            assert_eq!(RecordHeader::decode(address, &bytes[..len]), None);
        }
    }
}
