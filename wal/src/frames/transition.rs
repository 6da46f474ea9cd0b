//! The states that a transaction names: the one that it builds on, and the one that it leaves.
//!
//! ```text
//! u32 pages · u64 checksum after the commit · unless the transaction replaces the database: the same before it
//! ```
//!
//! These bytes are the data of a last frame with the page number 2³² − 1, which no database has. Every release skips
//! frames beyond the end of the database, so older nodes and programs read such a transaction like any other.

use std::fmt;

use bytes::{Buf, BufMut};

/// The page number of the frame that holds a [`Transition`].
pub(super) const TRANSITION_PAGE: u32 = u32::MAX;

/// Identifies the content of a database. The page store defines the checksum.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DatabaseState {
    /// The size in pages.
    pub pages: u32,
    /// The checksum of these pages.
    pub checksum: u64,
}

impl DatabaseState {
    /// The state of a database that does not exist.
    pub const EMPTY: Self = Self {
        pages: 0,
        checksum: 0,
    };
}

impl fmt::Display for DatabaseState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.pages {
            0 => f.write_str("no content"),
            pages => write!(f, "{pages} pages with checksum {:016x}", self.checksum),
        }
    }
}

/// The states of a database before and after a transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Transition {
    /// The only state to which the transaction may be applied, or `None` if it writes every page.
    pub from: Option<DatabaseState>,
    /// The resulting state.
    pub to: DatabaseState,
}

impl Transition {
    pub(super) fn encode(self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(24);
        for state in [Some(self.to), self.from].into_iter().flatten() {
            bytes.put_u32_le(state.pages);
            bytes.put_u64_le(state.checksum);
        }
        bytes
    }

    /// Returns `None` unless the data has the length of a transition, which no page has.
    pub(super) fn decode(mut bytes: &[u8]) -> Option<Self> {
        let state = |bytes: &mut &[u8]| {
            let (pages, checksum) = (bytes.try_get_u32_le().ok()?, bytes.try_get_u64_le().ok()?);
            Some(DatabaseState { pages, checksum })
        };
        let to = state(&mut bytes)?;
        let from = match bytes.is_empty() {
            true => None,
            false => Some(state(&mut bytes)?),
        };
        bytes.is_empty().then_some(Self { from, to })
    }
}
