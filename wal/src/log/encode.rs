//! Sequential encoding of records.

use crate::record::{ALIGNMENT, Record, RecordAddress, RecordHeader, stored_bytes};

/// The placement of an encoded record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Placed {
    pub index: u64,
    pub term: u64,
    /// Offset of its header in the segment.
    pub offset: u32,
    /// Length of its payload.
    pub len: u32,
}

/// The encoding state at the end of a segment.
#[derive(Debug)]
pub(super) struct Encoder {
    pub salt: u64,
    pub segment: u64,
    /// Position of the segment's first byte.
    pub position: u64,
    /// Position up to which the log is durable; never past the next record.
    pub durable: u64,
    /// Offset of the next record.
    pub offset: u32,
    /// Header checksum of the previous record.
    pub link: u32,
    /// Term of the previous entry.
    pub term: u64,
    /// Length of the segment.
    pub file_len: u32,
}

impl Encoder {
    /// Appends the encoded `records` to `out`. They must fit into the segment, and each payload length into a `u32`.
    ///
    /// The last record gets a gap, which `out` omits, so that the next write begins in another block of `block_bytes`.
    pub fn records(
        &mut self,
        records: &[Record],
        block_bytes: u32,
        out: &mut Vec<u8>,
    ) -> Vec<Placed> {
        let block_bytes = |nth| if nth == records.len() { block_bytes } else { 1 };
        (1..)
            .zip(records)
            .map(|(nth, record)| self.record(record, block_bytes(nth), out))
            .collect()
    }

    fn record(&mut self, record: &Record, block_bytes: u32, out: &mut Vec<u8>) -> Placed {
        let len = u32::try_from(record.payload.len()).unwrap_or(u32::MAX);
        let offset = self.offset;
        let end = offset + stored_bytes(len).unwrap_or(0);
        let next = end
            .next_multiple_of(block_bytes)
            .next_multiple_of(ALIGNMENT)
            .min(self.file_len);
        let gap = u8::try_from(next.saturating_sub(end) / ALIGNMENT).unwrap_or(0);
        let position = self.position + u64::from(offset);
        let header = RecordHeader {
            len,
            kind: record.kind,
            gap,
            index: record.index,
            term: record.term,
            prev_term: self.term,
            durable_back: u32::try_from(position.saturating_sub(self.durable)).unwrap_or(u32::MAX),
            link: self.link,
            payload_crc: crc32fast::hash(&record.payload),
        };
        self.link = header.encode(
            RecordAddress {
                salt: self.salt,
                segment: self.segment,
                offset,
            },
            out,
        );
        self.term = record.term;
        self.offset = end + u32::from(gap) * ALIGNMENT;
        out.extend_from_slice(&record.payload);
        out.resize(out.len().next_multiple_of(8), 0);
        Placed {
            index: record.index,
            term: record.term,
            offset,
            len,
        }
    }
}
