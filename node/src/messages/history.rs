//! The messages by which a follower checks that it shares its leader's history.
//!
//! ```text
//! u8 'H' · u8 version = 1 · u8 kind · u128 cluster · u64 term · u64 match index, or 0
//!   0 check   (u64 index · u64 term · u32 CRC-32 of the payload) for each sample
//!   1 report  u64 index of a sample that differs, or 0 · (u64 index · u64 term) for each committed position
//!   2 mismatch, with the rejected entry in place of the match index
//! ```

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ferrolite_consensus::{ClusterId, Index, Position, Term};

pub(super) const HISTORY: u8 = b'H';
const VERSION: u8 = 1;
const CHECK: u8 = 0;
const REPORT: u8 = 1;
const MISMATCH: u8 = 2;
/// Maximum number of samples in a check. The leader reads an entry for each.
pub(crate) const MAX_SAMPLES: usize = 32;

/// See the [module](self).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HistoryMessage {
    pub(crate) cluster: ClusterId,
    /// The leader's term.
    pub(crate) term: Term,
    /// The index at which the follower has found the same term in both logs, or 0. A report repeats its check's.
    pub(crate) matched: Index,
    pub(crate) body: HistoryBody,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum HistoryBody {
    /// From a follower: entries that it held before it heard from this leader.
    Check(Vec<Sample>),
    /// The leader's response.
    Report {
        /// A sample that the leader should have, and does not.
        fork: Option<Index>,
        /// Where the terms of its committed entries begin and end.
        committed: Vec<Position>,
    },
    /// From a follower: the entry `matched` builds on another state than it has.
    Mismatch,
}

/// Identifies a log entry by its content.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Sample {
    pub(crate) position: Position,
    pub(crate) checksum: u32,
}

impl HistoryMessage {
    pub(super) fn encode(&self) -> Bytes {
        let kind = match self.body {
            HistoryBody::Check(_) => CHECK,
            HistoryBody::Report { .. } => REPORT,
            HistoryBody::Mismatch => MISMATCH,
        };
        let mut out = BytesMut::from(&[HISTORY, VERSION, kind][..]);
        out.put_u128_le(self.cluster);
        out.put_u64_le(self.term);
        out.put_u64_le(self.matched);
        match &self.body {
            HistoryBody::Mismatch => {}
            HistoryBody::Check(samples) => {
                for sample in samples {
                    put_positions(&mut out, &[sample.position]);
                    out.put_u32_le(sample.checksum);
                }
            }
            HistoryBody::Report { fork, committed } => {
                out.put_u64_le(fork.unwrap_or(0));
                put_positions(&mut out, committed);
            }
        }
        out.freeze()
    }

    /// `None` if the message is malformed, or of a later version.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut bytes = bytes.strip_prefix(&[HISTORY, VERSION])?;
        let kind = bytes.try_get_u8().ok()?;
        let (cluster, term) = (bytes.try_get_u128_le().ok()?, bytes.try_get_u64_le().ok()?);
        let matched = bytes.try_get_u64_le().ok()?;
        let body = match kind {
            CHECK => {
                let mut samples = Vec::new();
                while !bytes.is_empty() && samples.len() < MAX_SAMPLES {
                    let (position, checksum) =
                        (position(&mut bytes)?, bytes.try_get_u32_le().ok()?);
                    samples.push(Sample { position, checksum });
                }
                bytes.is_empty().then_some(HistoryBody::Check(samples))?
            }
            REPORT => HistoryBody::Report {
                fork: Some(bytes.try_get_u64_le().ok()?).filter(|index| *index != 0),
                committed: positions(bytes)?,
            },
            MISMATCH if bytes.is_empty() => HistoryBody::Mismatch,
            _ => return None,
        };
        Some(Self {
            cluster,
            term,
            matched,
            body,
        })
    }
}

pub(crate) fn put_positions(out: &mut impl BufMut, positions: &[Position]) {
    for position in positions {
        out.put_u64_le(position.index);
        out.put_u64_le(position.term);
    }
}

/// Reads what [`put_positions`] wrote.
pub(crate) fn positions(mut bytes: &[u8]) -> Option<Vec<Position>> {
    std::iter::from_fn(|| (!bytes.is_empty()).then(|| position(&mut bytes))).collect()
}

pub(crate) fn position(bytes: &mut &[u8]) -> Option<Position> {
    Some(Position::new(
        bytes.try_get_u64_le().ok()?,
        bytes.try_get_u64_le().ok()?,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_are_stable() {
        let position = Position::new(3, 2);
        let words = |words: &[u64]| {
            words
                .iter()
                .flat_map(|word| word.to_le_bytes())
                .collect::<Vec<_>>()
        };
        let check = HistoryBody::Check(vec![Sample {
            position,
            checksum: 9,
        }]);
        let report = HistoryBody::Report {
            fork: Some(4),
            committed: vec![position],
        };
        for (body, bytes) in [
            (
                check,
                [&b"H\x01\0"[..], &words(&[7, 0, 5, 6, 3, 2]), &[9, 0, 0, 0]].concat(),
            ),
            (
                report,
                [&b"H\x01\x01"[..], &words(&[7, 0, 5, 6, 4, 3, 2])].concat(),
            ),
        ] {
            let message = HistoryMessage {
                cluster: 7,
                term: 5,
                matched: 6,
                body,
            };
            assert_eq!(message.encode(), bytes);
            assert_eq!(HistoryMessage::decode(&bytes), Some(message));
            assert_eq!(HistoryMessage::decode(&[&bytes[..], &[0]].concat()), None);
        }
    }
}
