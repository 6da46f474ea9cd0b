//! The term history: where the terms of committed entries begin and end, including the compacted part of the log.
//!
//! ```text
//! "FRLTTERM" · u32 version = 1 · u128 cluster · (u64 index · u64 term) for each position · u32 CRC-32 of all before
//! ```
//!
//! The file is written without a sync. An older version of it is still correct, and a corrupt one counts as empty.

use bytes::BufMut;
use ferrolite_consensus::{ClusterId, Position};
use ferrolite_wal::backend::Backend;

use crate::environment::record_file;
use crate::messages::history::{positions, put_positions};

pub(in crate::replica) const FILE: &str = "terms";
const HEAD: &[u8; 12] = b"FRLTTERM\x01\0\0\0";
/// Maximum number of positions kept; a term takes two.
const MAX_POSITIONS: usize = 1024;

/// See the [module](self).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(in crate::replica) struct Terms(Vec<Position>);

impl Terms {
    pub(in crate::replica) fn load(directory: &dyn Backend, cluster: ClusterId) -> Self {
        let bytes = record_file::read_hint(directory, FILE, 32 + MAX_POSITIONS * 16);
        let terms = bytes.and_then(|bytes| Self::decode(&bytes, cluster));
        terms.unwrap_or_default()
    }

    fn decode(bytes: &[u8], cluster: ClusterId) -> Option<Self> {
        let content = record_file::unseal(bytes)?.strip_prefix(HEAD)?;
        positions(content.strip_prefix(&cluster.to_le_bytes())?).map(Self)
    }

    pub(in crate::replica) fn encode(&self, cluster: ClusterId) -> Vec<u8> {
        let mut bytes = HEAD.to_vec();
        bytes.put_u128_le(cluster);
        put_positions(&mut bytes, &self.0);
        record_file::seal(bytes)
    }

    pub(in crate::replica) fn last(&self) -> Position {
        self.0.last().copied().unwrap_or(Position::ZERO)
    }

    /// Adds those of the ascending positions that are new. Returns whether there were any.
    pub(in crate::replica) fn extend(&mut self, committed: Vec<Position>) -> bool {
        let last = self.last();
        self.0
            .extend(committed.into_iter().filter(|new| new.index > last.index));
        self.0.drain(..self.0.len().saturating_sub(MAX_POSITIONS));
        self.last() != last
    }

    pub(in crate::replica) fn into_positions(self) -> Vec<Position> {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_golden_file_is_read_and_written() {
        let golden = include_bytes!("../../../tests/golden/terms-1");
        let terms = Terms(vec![Position::new(1, 1), Position::new(2, 2)]);
        assert_eq!(terms.encode(7), golden);
        assert_eq!(Terms::decode(golden, 7), Some(terms));
        assert_eq!(Terms::decode(golden, 8), None);
        assert_eq!(Terms::decode(&[golden, &[0; 16][..]].concat(), 7), None);
    }
}
