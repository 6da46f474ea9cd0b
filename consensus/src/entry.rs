//! Basic types: node IDs, terms, indexes, log entries and the hard state.
//!
//! A log is a sequence of [`Entry`] values numbered from 1. An entry's index and term form its [`Position`]. By the Log
//! Matching property (paper §5.3), two logs that contain the same position are identical up to it, so logs are compared
//! by position only.

use alloc::vec::Vec;
use bytes::{BufMut, Bytes};

use crate::codec::{DecodeError, Reader};

/// A node's ID within its cluster. Zero is not a valid ID.
pub type NodeId = u64;
/// A term, Raft's logical clock (paper §5.1). Zero precedes the first election.
pub type Term = u64;
/// A log index. The first entry has index 1; zero means "before the first entry".
pub type Index = u64;
/// A cluster's ID, generated randomly at bootstrap. Zero means that the node has not joined a cluster.
pub type ClusterId = u128;
/// A random ID generated when a data directory is created. It distinguishes a wiped node from the earlier node with the
/// same node ID. Zero means unknown.
pub type Incarnation = u64;

/// The index and term of a log entry.
///
/// Positions are ordered by term, then by index. This is the "up-to-date" comparison that voters use (paper §5.4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Position {
    /// Term of the entry; compared first.
    pub term: Term,
    /// Index of the entry.
    pub index: Index,
}

impl Position {
    /// The position before the first entry of every log.
    pub const ZERO: Self = Self { term: 0, index: 0 };

    /// Creates a position.
    #[must_use]
    pub const fn new(index: Index, term: Term) -> Self {
        Self { term, index }
    }
}

/// The type of a log entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum EntryKind {
    /// The empty entry that a new leader appends to commit the entries of earlier terms (paper §5.4.2, §8).
    Noop,
    /// An application command.
    Normal,
    /// An encoded [`Configuration`](crate::Configuration), active as soon as it is appended.
    Config,
}

impl EntryKind {
    /// Returns the byte that represents this kind on the wire and on disk.
    #[must_use]
    pub const fn to_byte(self) -> u8 {
        match self {
            Self::Noop => 0,
            Self::Normal => 1,
            Self::Config => 2,
        }
    }

    /// Returns the kind that `byte` represents, or `None` if it is unknown.
    #[must_use]
    pub const fn from_byte(byte: u8) -> Option<Self> {
        match byte {
            0 => Some(Self::Noop),
            1 => Some(Self::Normal),
            2 => Some(Self::Config),
            _ => None,
        }
    }
}

/// An entry of the replicated log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Entry {
    /// The entry's index, starting at 1.
    pub index: Index,
    /// The term of the leader that created the entry.
    pub term: Term,
    /// The entry's type.
    pub kind: EntryKind,
    /// The command or encoded configuration. Empty for [`EntryKind::Noop`].
    pub payload: Bytes,
}

impl Entry {
    /// Bytes charged per entry in addition to its payload, in caches and messages.
    pub(crate) const OVERHEAD_BYTES: u64 = 32;

    /// Returns the entry's index and term.
    #[must_use]
    pub const fn position(&self) -> Position {
        Position::new(self.index, self.term)
    }

    /// Returns the size that the entry contributes to all byte limits.
    pub(crate) fn cost_bytes(&self) -> u64 {
        Self::OVERHEAD_BYTES.saturating_add(self.payload.len() as u64)
    }
}

/// A run of consecutive entries with the same term. It extends from `first` to the start of the next run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct TermRun {
    /// Index of the run's first entry.
    pub first: Index,
    /// The term of every entry in the run.
    pub term: Term,
}

/// The state that must survive a crash in addition to the log (paper §5.1; "persistent state" in figure 2).
///
/// It is saved as a unit by [`Action::SaveHardState`](crate::Action::SaveHardState).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct HardState {
    /// The latest term the node has seen.
    pub term: Term,
    /// The candidate that this node voted for in `term`.
    pub vote: Option<NodeId>,
    /// An index that was both committed and durable on this node when the state was saved. Recovery may apply entries
    /// up to it immediately. It is only a hint and may be stale.
    pub commit: Index,
    /// The node's cluster, or zero until a leader first contacts the node. Messages from other clusters are rejected.
    pub cluster: ClusterId,
    /// The position at which the log ended before part of it was lost to corruption. Until the log is at least as up to
    /// date again (see [`Position`]), the node votes as if it still held the lost entries, and does not campaign.
    pub claim: Option<Position>,
}

impl HardState {
    const VERSION: u8 = 1;

    /// Encodes the state in a versioned little-endian format, for drivers that store it as an opaque record.
    ///
    /// ```text
    /// 0      version = 1
    /// 1..9   term            9  1 = a vote follows     10..18 vote
    /// 18..26 commit          26..42 cluster            42     1 = a claim follows
    /// 43..51 claim index     51..59 claim term
    /// ```
    #[must_use]
    pub fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(59);
        out.put_u8(Self::VERSION);
        out.put_u64_le(self.term);
        out.put_u8(u8::from(self.vote.is_some()));
        out.put_u64_le(self.vote.unwrap_or(0));
        out.put_u64_le(self.commit);
        out.put_u128_le(self.cluster);
        out.put_u8(u8::from(self.claim.is_some()));
        let claim = self.claim.unwrap_or(Position::ZERO);
        out.put_u64_le(claim.index);
        out.put_u64_le(claim.term);
        Bytes::from(out)
    }

    /// Decodes the output of [`encode`](Self::encode).
    ///
    /// # Errors
    /// Returns a [`DecodeError`] if the input has an unsupported version, the wrong length or an invalid flag.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(Bytes::copy_from_slice(bytes));
        reader.version(Self::VERSION)?;
        let term = reader.u64()?;
        let (voted, vote) = (reader.flag()?, reader.u64()?);
        let commit = reader.u64()?;
        let cluster = reader.u128()?;
        let (claimed, index, claim_term) = (reader.flag()?, reader.u64()?, reader.u64()?);
        reader.finish()?;
        Ok(Self {
            term,
            vote: voted.then_some(vote),
            commit,
            cluster,
            claim: claimed.then_some(Position::new(index, claim_term)),
        })
    }
}
