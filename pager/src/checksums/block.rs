//! A block of the checksum file: the entries of 40 pages in one sector, with a checksum of its own.

use super::PageChecksum;
use crate::bytes::{self, Reader, put};

/// Size of a block. Sector writes are atomic, so a block is never torn.
pub(crate) const BLOCK_BYTES: usize = 512;
/// Number of pages that a block covers.
pub(crate) const BLOCK_PAGES: u32 = 40;
/// Size of an entry: checksum (4) and log index (8).
const ENTRY_BYTES: usize = 12;
/// Offsets of the two bitmaps, the block number and the block checksum.
const KNOWN_AT: usize = 480;
const ADOPTED_AT: usize = 488;
const NUMBER_AT: usize = 496;
const CHECKSUM_AT: usize = 508;

/// Returns the block number and slot of a page.
pub(crate) fn locate(page_no: u32) -> (u32, u32) {
    let before = page_no.saturating_sub(1);
    (before / BLOCK_PAGES, before % BLOCK_PAGES)
}

/// The identity of a block. It is part of the block's checksum, so that a misplaced block is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Identity {
    pub version: u32,
    pub page_size: u32,
    /// The 0-based block number.
    pub number: u32,
}

/// A decoded block. Slot `n` describes page `40 · number + n + 1`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Block {
    checksums: [u32; BLOCK_PAGES as usize],
    indexes: [u64; BLOCK_PAGES as usize],
    /// Bit `n` is set if slot `n` has an entry.
    known: u64,
    /// Bit `n` is set if the entry in slot `n` was adopted from the existing file content.
    adopted: u64,
}

impl Block {
    /// A block without entries.
    pub(crate) const EMPTY: Block = Block {
        checksums: [0; BLOCK_PAGES as usize],
        indexes: [0; BLOCK_PAGES as usize],
        known: 0,
        adopted: 0,
    };

    pub(crate) fn get(&self, slot: u32) -> Option<PageChecksum> {
        if self.known >> slot & 1 == 0 {
            return None;
        }
        Some(PageChecksum {
            sum: *self.checksums.get(slot as usize)?,
            index: *self.indexes.get(slot as usize)?,
            adopted: self.adopted >> slot & 1 == 1,
        })
    }

    pub(crate) fn set(&mut self, slot: u32, entry: Option<PageChecksum>) {
        let (sum, index) = entry.map_or((0, 0), |entry| (entry.sum, entry.index));
        if let (Some(checksums), Some(indexes)) = (
            self.checksums.get_mut(slot as usize),
            self.indexes.get_mut(slot as usize),
        ) {
            (*checksums, *indexes) = (sum, index);
            let bit = 1 << slot;
            self.known = self.known & !bit | if entry.is_some() { bit } else { 0 };
            let adopted = entry.is_some_and(|entry| entry.adopted);
            self.adopted = self.adopted & !bit | if adopted { bit } else { 0 };
        }
    }

    /// Returns the last slot that has an entry.
    pub(crate) fn last(&self) -> Option<u32> {
        self.known.checked_ilog2()
    }

    /// Clears `slot` and all later slots. Returns whether anything changed.
    pub(crate) fn cut(&mut self, slot: u32) -> bool {
        let changed = self.known.checked_shr(slot).unwrap_or(0) != 0;
        for slot in slot..BLOCK_PAGES {
            self.set(slot, None);
        }
        changed
    }

    pub(crate) fn encode(&self, identity: Identity) -> [u8; BLOCK_BYTES] {
        let mut bytes = [0; BLOCK_BYTES];
        for (slot, (sum, index)) in self.checksums.iter().zip(&self.indexes).enumerate() {
            put(&mut bytes, slot * ENTRY_BYTES, &sum.to_le_bytes());
            put(&mut bytes, slot * ENTRY_BYTES + 4, &index.to_le_bytes());
        }
        put(&mut bytes, KNOWN_AT, &self.known.to_le_bytes());
        put(&mut bytes, ADOPTED_AT, &self.adopted.to_le_bytes());
        put(&mut bytes, NUMBER_AT, &identity.number.to_le_bytes());
        let checksum = checksum(identity, &bytes);
        put(&mut bytes, CHECKSUM_AT, &checksum.to_le_bytes());
        bytes
    }

    /// Decodes a block, or returns `None` if it is corrupt. A block of zeros was never written and is empty.
    pub(crate) fn decode(identity: Identity, bytes: &[u8; BLOCK_BYTES]) -> Option<Block> {
        if bytes.iter().all(|byte| *byte == 0) {
            return Some(Block::EMPTY);
        }
        let at = |offset| bytes.get(offset..).map(Reader::new);
        if at(CHECKSUM_AT)?.u32()? != checksum(identity, bytes) {
            return None;
        }
        let mut block = Block::EMPTY;
        let mut entries = Reader::new(bytes);
        for (sum, index) in block.checksums.iter_mut().zip(&mut block.indexes) {
            (*sum, *index) = (entries.u32()?, entries.u64()?);
        }
        let slots = (1 << BLOCK_PAGES) - 1;
        block.known = at(KNOWN_AT)?.u64()? & slots;
        block.adopted = at(ADOPTED_AT)?.u64()? & block.known;
        Some(block)
    }
}

/// Computes the checksum over the block's identity and all bytes before the checksum field.
fn checksum(identity: Identity, block: &[u8; BLOCK_BYTES]) -> u32 {
    let fields = [identity.version, identity.page_size, identity.number].map(u32::to_le_bytes);
    bytes::checksum(&[fields.as_flattened(), &block[..CHECKSUM_AT]])
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing)]

    use proptest::prelude::*;

    use super::*;

    const HERE: Identity = Identity {
        version: 1,
        page_size: 4096,
        number: 3,
    };

    fn filled() -> Block {
        let mut block = Block::EMPTY;
        for slot in [0, 1, 17, 38, 39] {
            let entry = PageChecksum {
                sum: 0xdead_0000 + slot,
                index: u64::MAX - u64::from(slot),
                adopted: slot == 17,
            };
            block.set(slot, Some(entry));
        }
        block
    }

    /// Entries survive encoding, and unset slots stay empty.
    #[test]
    fn round_trip() {
        let mut block = filled();
        let bytes = block.encode(HERE);
        assert_eq!(Block::decode(HERE, &bytes), Some(block.clone()));
        assert_eq!(block.get(2), None);
        assert!(block.get(17).unwrap().adopted && !block.get(39).unwrap().adopted);
        assert!(block.cut(38));
        assert!(!block.cut(38));
        assert_eq!((block.get(38), block.get(39)), (None, None));
        assert!(block.get(17).is_some());
        block.cut(0);
        assert_eq!(block, Block::EMPTY);
        assert!(!block.cut(BLOCK_PAGES));
    }

    /// A block is rejected if a bit is flipped, or if its number, page size or version differs.
    #[test]
    fn every_flipped_bit_is_found() {
        let good = filled().encode(HERE);
        for bit in 0..BLOCK_BYTES * 8 {
            let mut bad = good;
            bad[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(Block::decode(HERE, &bad), None, "bit {bit}");
        }
        for elsewhere in [
            Identity { number: 4, ..HERE },
            Identity {
                page_size: 512,
                ..HERE
            },
            Identity { version: 2, ..HERE },
        ] {
            assert_eq!(Block::decode(elsewhere, &good), None);
        }
        assert_eq!(
            Block::decode(HERE, &[0; BLOCK_BYTES]),
            Some(Block::EMPTY),
            "a hole is not damage"
        );
    }

    proptest! {
        /// Decoding never panics, and a decoded block survives re-encoding.
        #[test]
        fn any_bytes(noise in prop::collection::vec(any::<u8>(), BLOCK_BYTES - 16)) {
            let mut bytes = [0; BLOCK_BYTES];
            bytes[..noise.len()].copy_from_slice(&noise);
            let sealed = checksum(HERE, &bytes).to_le_bytes();
            bytes[CHECKSUM_AT..].copy_from_slice(&sealed);
            let block = Block::decode(HERE, &bytes).unwrap();
            let again = block.encode(HERE);
            prop_assert_eq!(Block::decode(HERE, &again), Some(block));
        }
    }
}
