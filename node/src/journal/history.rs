//! Fingerprints, which distinguish the histories of a cluster.
//!
//! The fingerprint at a log index is the checksum of the last entry, up to that index, that belongs to a transaction.
//! Such an entry contains a random transaction ID and its commit time, so clones never write the same one, even with
//! equal terms. Two logs that share it share everything before it. The journal stores a fingerprint for each index, so
//! they outlive the log.

use ferrolite_consensus::{ClusterId, EntryKind, Index};
use ferrolite_wire::changes::History;

use super::Journal;
use crate::storage::store::Store;

/// Marks a fingerprint that this node cannot compute.
pub(crate) const UNKNOWN: u32 = 0;

/// The fingerprint of an entry that belongs to a transaction.
pub(super) fn of_payload(payload: &[u8]) -> u32 {
    crc32fast::hash(payload).max(1)
}

/// The fingerprint at a committed index, if the log still has the entry.
fn in_log(store: &Store, index: Index) -> Option<u32> {
    let entries = (1..=index).rev();
    let mut entries = entries.map_while(|index| store.log.entry(index).ok());
    let last = entries.find(|entry| entry.kind == EntryKind::Normal.to_byte())?;
    Some(of_payload(&last.payload))
}

impl Journal {
    /// The id of this node's cluster; 0 before it belongs to one.
    pub(crate) fn cluster(&self) -> ClusterId {
        self.cluster.get().map_or(0, |cluster| *cluster.borrow())
    }

    /// The history with this fingerprint in this node's cluster.
    pub(crate) fn history(&self, fingerprint: u32) -> History {
        History {
            cluster: u32::try_from(self.cluster() >> 96).unwrap_or(0),
            fingerprint,
        }
    }

    /// The fingerprint at an index that is applied, or [`UNKNOWN`]. Blocks on the disk.
    pub(crate) fn fingerprint(&self, store: &Store, index: Index) -> u32 {
        let known = self.segment_set.last_fingerprint(index);
        let known = known.or_else(|| in_log(store, index));
        let known = known.or_else(|| self.segment_set.stored_fingerprint(index));
        known.unwrap_or(UNKNOWN)
    }
}
