//! Scanning a segment for valid records.
//!
//! The scan follows the records in sequence. At an invalid record it searches the rest of the file for the next valid
//! one, because records after a corrupt one are still usable. It does not classify gaps as torn or corrupt. That
//! requires the log's durable position, to which the scan contributes [`Scan::durable`].

use crate::bytes_le::{get_u64, slice};
use crate::record::{ALIGNMENT, HEADER_BYTES, RecordHeader, stored_bytes};
use crate::segment::{RECORDS_AT, SegmentHeader};

/// A block of zeros, for skipping unwritten space.
const ZEROS: [u8; 1024] = [0; 1024];

/// A record whose header is valid.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ScannedRecord {
    pub offset: u32,
    /// End offset of the record, including padding and its gap.
    pub end: u32,
    pub header: RecordHeader,
    pub checksum: u32,
    /// Whether the payload matches its checksum.
    pub payload_ok: bool,
}

#[derive(Debug, Default)]
pub(super) struct Scan {
    /// The records, sorted by offset and therefore by index.
    pub found: Vec<ScannedRecord>,
    /// The highest durable position stored in any of the records.
    pub durable: u64,
}

/// Scans a segment. `bytes` is the whole file, which may be shorter than its header claims.
pub(super) fn scan(header: &SegmentHeader, bytes: &[u8]) -> Scan {
    let mut scan = Scan::default();
    let (mut offset, mut index, mut link) = (RECORDS_AT, header.prev_index + 1, header.link);
    while let Some(found) = next_record(header, bytes, offset, index, link) {
        if let Some(back) = Some(found.header.durable_back).filter(|back| *back != u32::MAX) {
            let position = header.position + u64::from(found.offset);
            scan.durable = scan.durable.max(position.saturating_sub(u64::from(back)));
        }
        offset = found.end;
        index = found.header.index + 1;
        link = found.checksum;
        scan.found.push(found);
    }
    scan
}

/// Returns the expected record at `offset`, or else the first valid record after it.
fn next_record(
    header: &SegmentHeader,
    bytes: &[u8],
    offset: u32,
    index: u64,
    link: u32,
) -> Option<ScannedRecord> {
    let expected = record_at(header, bytes, offset)
        .filter(|found| found.header.index == index && found.header.link == link);
    expected.or_else(|| {
        // The index is the second word of a header, so one comparison rules out most offsets. Blocks of zeros are
        // skipped entirely.
        let words_at = offset + 2 * ALIGNMENT;
        let blocks = bytes.get(words_at as usize..)?.chunks(ZEROS.len());
        let written = (words_at..)
            .step_by(ZEROS.len())
            .zip(blocks)
            .filter(|(_, block)| !ZEROS.starts_with(block));
        let words = written.flat_map(|(at, block)| {
            (at..)
                .step_by(ALIGNMENT as usize)
                .zip(block.chunks_exact(ALIGNMENT as usize))
        });
        for (word_at, word) in words {
            let candidate = word_at - ALIGNMENT;
            // At least one record is missing before this offset, and each is at least as large as a header.
            let max_len = u64::from((candidate - offset) / HEADER_BYTES);
            let there = get_u64(word, 0)?;
            if there > index
                && there <= index.saturating_add(max_len)
                && let Some(found) = record_at(header, bytes, candidate)
            {
                return Some(found);
            }
        }
        None
    })
}

/// Returns the record at `offset`, if its header is valid at that address.
fn record_at(header: &SegmentHeader, bytes: &[u8], offset: u32) -> Option<ScannedRecord> {
    let encoded = slice(bytes, offset as usize, HEADER_BYTES as usize)?;
    let (record, checksum) = RecordHeader::decode(header.address(offset), encoded)?;
    let end = offset
        .checked_add(stored_bytes(record.len)?)?
        .checked_add(u32::from(record.gap) * ALIGNMENT)
        .filter(|end| *end <= header.file_len)?;
    let payload = slice(bytes, (offset + HEADER_BYTES) as usize, record.len as usize);
    let payload_ok = payload.is_some_and(|payload| crc32fast::hash(payload) == record.payload_crc);
    Some(ScannedRecord {
        offset,
        end,
        header: record,
        checksum,
        payload_ok,
    })
}
